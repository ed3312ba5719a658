//! The secrets of invitations and recovery codes. Each has at least 100 random bits, so a plain digest protects it.

use aws_lc_rs::digest::{SHA256, digest};
use uuid::Uuid;

use crate::http::problem::ApiError;

/// Crockford's base 32, which has no letters that look like digits.
const ALPHABET: &[u8; 32] = b"0123456789abcdefghjkmnpqrstvwxyz";
const RECOVERY_CODES: usize = 8;

/// Returns a new secret of `groups` times five characters.
pub(in crate::http) fn generate(groups: usize) -> Result<String, ApiError> {
    let mut random = vec![0; 5 * groups];
    aws_lc_rs::rand::fill(&mut random).map_err(|_| ApiError::internal())?;
    let group = |bytes: &[u8]| {
        bytes.iter().map(|byte| char::from(ALPHABET[usize::from(byte % 32)])).collect::<String>()
    };
    Ok(random.chunks(5).map(group).collect::<Vec<_>>().join("-"))
}

/// Returns a secret in a form in which case, separators and letters that were mistaken for digits make no difference.
pub(in crate::http) fn normalise(secret: &str) -> String {
    let typed: String = secret.to_ascii_lowercase().chars().filter(char::is_ascii_alphanumeric).collect();
    typed.replace('o', "0").replace(['i', 'l'], "1")
}

/// Returns the digest of an account's secret.
pub(super) fn digest_of(user: Uuid, secret: &str) -> String {
    let text = format!("{user} {}", normalise(secret));
    hex::encode(digest(&SHA256, text.as_bytes()))
}

/// Returns new recovery codes and their digests.
pub(super) fn recovery_codes(user: Uuid) -> Result<(Vec<String>, Vec<String>), ApiError> {
    let codes = (0..RECOVERY_CODES).map(|_| generate(4)).collect::<Result<Vec<_>, _>>()?;
    let digests = codes.iter().map(|code| digest_of(user, code)).collect();
    Ok((codes, digests))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_code_may_be_typed_loosely_but_belongs_to_one_account() {
        let expected = digest_of(Uuid::nil(), "01abc-1defg");
        assert_eq!(digest_of(Uuid::nil(), " OlABC IDEFG\n"), expected);
        assert_ne!(digest_of(Uuid::max(), "01abc-1defg"), expected);
    }
}
