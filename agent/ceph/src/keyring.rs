//! Ceph's keyring format: `[ENTITY]` sections with a `key` each.

use std::path::Path;

use crate::error::refuse;
use crate::tool::ToolCall;
use crate::{CephError, files};

/// A cephx entity with its secret. It has no `Debug`, so that the secret cannot be logged.
pub(crate) struct CephxKey {
    /// The full name, such as `client.admin`.
    pub(crate) entity: String,
    /// The key in base64.
    pub(crate) secret: String,
}

impl CephxKey {
    pub(crate) fn generate(entity: String) -> Result<Self, CephError> {
        let secret = ToolCall::new("ceph-authtool", &["--gen-print-key"]).run()?;
        Ok(Self { entity, secret: secret.trim().to_owned() })
    }

    /// Reads a keyring that holds exactly one key.
    pub(crate) fn read(path: &Path) -> Result<Self, CephError> {
        match <[Self; 1]>::try_from(parse(&files::read(path)?)) {
            Ok([key]) => Ok(key),
            Err(keys) => refuse!(
                "{} holds {} keys instead of one; export the user's keyring with: ceph auth get client.NAME",
                path.display(),
                keys.len()
            ),
        }
    }

    /// Returns a keyring with this key.
    pub(crate) fn to_keyring(&self) -> String {
        format!("[{}]\n\tkey = {}\n", self.entity, self.secret)
    }
}

fn parse(keyring: &str) -> Vec<CephxKey> {
    let mut keys = Vec::new();
    let mut section = None;
    for line in keyring.trim_start_matches('\u{feff}').lines().map(str::trim) {
        if let Some(name) = line.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
            section = Some(name);
        } else if let (Some(entity), Some((name, value))) = (section, line.split_once('='))
            && name.trim() == "key"
        {
            keys.push(CephxKey {
                entity: entity.to_owned(),
                secret: value.trim().trim_matches('"').to_owned(),
            });
        }
    }
    keys
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_keep_their_padding_and_capabilities_are_ignored() {
        let keys =
            parse("[client.a]\r\n\tkey = YQ==\r\n\tcaps osd = \"profile rbd pool=x\"\r\n[mon.]\nkey=Yg==\n");
        let keys: Vec<_> = keys.iter().map(|key| (key.entity.as_str(), key.secret.as_str())).collect();
        assert_eq!(keys, [("client.a", "YQ=="), ("mon.", "Yg==")]);
    }
}
