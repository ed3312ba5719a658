//! The state file that swtpm reads and writes when libvirt gives it a passphrase.
//!
//! ```text
//!   header: version, oldest version, header size, flags, file size
//!   plain:      record STATE
//!   encrypted:  record CIPHERTEXT (AES-256-CBC), record MAC (HMAC-SHA256 of that and the IV), record IV
//! ```
//!
//! A record is a tag of 16 bits, a length of 32 bits, and its data.

use crate::keys::VolumeKey;
use aws_lc_rs::cipher::{
    AES_256, DecryptingKey, DecryptionContext, EncryptingKey, EncryptionContext, UnboundCipherKey,
};
use aws_lc_rs::{hmac, pbkdf2};
use std::num::NonZeroU32;

/// The fields of the header before its flags.
const VERSIONS: [u8; 4] = [2, 1, 0, 10];
const HEADER_BYTES: usize = 10;
/// The flags of a file that is encrypted, and of one whose key has 256 bits.
const ENCRYPTED: u16 = 0x1;
const LONG_KEY: u16 = 0x8;
const STATE: u16 = 1;
const CIPHERTEXT: u16 = 2;
const MAC: u16 = 3;
const IV: u16 = 6;
/// The size of the key. swtpm also pads the state to a multiple of it, and stores as many bytes for the IV, of which AES uses half.
const KEY_BYTES: u8 = 32;
const ITERATIONS: NonZeroU32 = NonZeroU32::new(1000).expect("not zero");

/// Returns whether `file` begins like an encrypted one.
pub(super) fn is_encrypted(file: &[u8]) -> bool {
    file.get(VERSIONS.len()..)
        .and_then(<[u8]>::first_chunk)
        .is_some_and(|flags| u16::from_be_bytes(*flags) & ENCRYPTED != 0)
}

/// Encrypts a plain state file; `None` if it is none.
pub(super) fn encrypt(file: &[u8], passphrase: &VolumeKey) -> Option<Vec<u8>> {
    let key = derive_key(passphrase);
    let mut data = record(file, STATE)?.to_vec();
    let padding = KEY_BYTES - u8::try_from(data.len() % usize::from(KEY_BYTES)).ok()?;
    data.extend(std::iter::repeat_n(padding, padding.into()));
    let mut iv = [0; KEY_BYTES as usize];
    aws_lc_rs::rand::fill(&mut iv).ok()?;
    let cipher = EncryptingKey::cbc(UnboundCipherKey::new(&AES_256, &key).ok()?).ok()?;
    cipher.less_safe_encrypt(&mut data, EncryptionContext::Iv128(iv.first_chunk::<16>()?.into())).ok()?;
    let mac = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key), &[&data[..], &iv].concat());
    assemble(ENCRYPTED | LONG_KEY, &[(CIPHERTEXT, &data), (MAC, mac.as_ref()), (IV, &iv)])
}

/// Returns the plain state file; `None` if `file` is damaged, or has another passphrase.
pub(super) fn decrypt(file: &[u8], passphrase: &VolumeKey) -> Option<Vec<u8>> {
    let key = derive_key(passphrase);
    let (mut data, iv) = (record(file, CIPHERTEXT)?.to_vec(), record(file, IV)?);
    hmac::verify(&hmac::Key::new(hmac::HMAC_SHA256, &key), &[&data[..], iv].concat(), record(file, MAC)?)
        .ok()?;
    let cipher = DecryptingKey::cbc(UnboundCipherKey::new(&AES_256, &key).ok()?).ok()?;
    cipher.decrypt(&mut data, DecryptionContext::Iv128(iv.first_chunk::<16>()?.into())).ok()?;
    data.truncate(data.len().checked_sub((*data.last()?).into())?);
    assemble(0, &[(STATE, &data)])
}

fn derive_key(passphrase: &VolumeKey) -> [u8; KEY_BYTES as usize] {
    let mut key = [0; KEY_BYTES as usize];
    pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA512, ITERATIONS, b"swtpm", passphrase.text().as_bytes(), &mut key);
    key
}

/// Returns the data of the record with the tag `wanted`.
fn record(file: &[u8], wanted: u16) -> Option<&[u8]> {
    let mut rest = file.get(HEADER_BYTES..)?;
    loop {
        let (tag, after_tag) = rest.split_first_chunk()?;
        let (length, after_length) = after_tag.split_first_chunk()?;
        let (data, next) =
            after_length.split_at_checked(usize::try_from(u32::from_be_bytes(*length)).ok()?)?;
        if u16::from_be_bytes(*tag) == wanted {
            return Some(data);
        }
        rest = next;
    }
}

fn assemble(flags: u16, records: &[(u16, &[u8])]) -> Option<Vec<u8>> {
    let length = |bytes: usize| u32::try_from(bytes).ok().map(u32::to_be_bytes);
    let mut body = Vec::new();
    for (tag, data) in records {
        body.extend([&tag.to_be_bytes()[..], &length(data.len())?, data].concat());
    }
    Some([&VERSIONS[..], &flags.to_be_bytes(), &length(HEADER_BYTES + body.len())?, &body].concat())
}

#[test]
fn swtpm_and_the_agent_read_each_others_files() {
    use rempart_image_format::tpm_state::is_complete;
    let dir = tempfile::tempdir().unwrap();
    let [key, other] = [1, 2].map(|byte| VolumeKey::new(&[byte; 32]).unwrap());
    let (state, passphrase) =
        (dir.path().join(super::working_copy::FILE_NAME), dir.path().join("passphrase"));
    std::fs::write(&passphrase, key.text()).unwrap();
    let plain = super::manufacture::new_tpm().unwrap();
    let written = encrypt(&plain, &key).unwrap();
    assert!(
        is_encrypted(&written) && !is_encrypted(&plain) && decrypt(&written, &key) == Some(plain.clone())
    );
    assert!(!written.windows(16).any(|bytes| plain[16..].windows(16).any(|own| own == bytes)));

    // A reconfiguration loads the state, changes it and stores it.
    std::fs::write(&state, &written).unwrap();
    let mut command = std::process::Command::new("swtpm_setup");
    command.args([
        "--tpm2",
        "--reconfigure",
        "--pcr-banks",
        "sha384",
        "--config",
        "/dev/null",
        "--cipher",
        "aes-256-cbc",
    ]);
    crate::disk::scratch::run(command.arg("--pwdfile").arg(&passphrase).arg("--tpm-state").arg(dir.path()))
        .unwrap();
    let stored = std::fs::read(&state).unwrap();
    assert!(decrypt(&stored, &key).is_some_and(|changed| is_complete(&changed) && changed != plain));
    assert_eq!((decrypt(&stored, &other), decrypt(&stored[..stored.len() - 1], &key)), (None, None));
}
