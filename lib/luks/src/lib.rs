//! Writes headers in the LUKS1 on-disk format, for passphrases that are random keys.
//!
//! QEMU benchmarks the CPU for two seconds before it writes a header, to choose how far it stretches a passphrase. A random key needs
//! no stretching, so this takes milliseconds.

mod cipher;

use std::num::NonZeroU32;

use aws_lc_rs::error::Unspecified;
use aws_lc_rs::{digest, pbkdf2};
use uuid::Uuid;

pub use cipher::{CbcEssiv, Cipher};

/// The unit of encryption, and of the header's offsets.
pub const SECTOR_BYTES: usize = 512;

/// The numbers of key slots and of anti-forensic stripes are fixed by the format.
const SLOTS: u32 = 8;
const STRIPES: u32 = 4000;
const SLOT_ENABLED: u32 = 0x00ac_71f3;
const SLOT_DISABLED: u32 = 0x0000_dead;
/// The sectors to which the key slots are aligned. The first slot begins after as many.
const ALIGNMENT: u32 = 8;
const ITERATIONS: NonZeroU32 = NonZeroU32::new(1000).expect("not zero");
const DIGEST_BYTES: usize = 20;

/// A header with one key slot. It has no `Debug`, so that its keys cannot be logged.
pub struct Header {
    /// The cipher of the data and of the key slot.
    pub cipher: Cipher,
    /// The key of the data, which has [`Cipher::key_bytes`].
    pub master_key: Vec<u8>,
    /// The salt of the master key's digest.
    pub digest_salt: [u8; 32],
    /// The salt of the key slot.
    pub slot_salt: [u8; 32],
    /// The id of the container.
    pub uuid: Uuid,
    /// The sector at which the data begins; at least [`Cipher::header_sectors`].
    pub payload_sector: u32,
}

impl Cipher {
    const fn slot_sectors(self) -> u32 {
        (self.key_bytes() * STRIPES).div_ceil(512).next_multiple_of(ALIGNMENT)
    }

    /// Returns the size of a header with all its key slots.
    pub const fn header_sectors(self) -> u32 {
        ALIGNMENT + SLOTS * self.slot_sectors()
    }
}

impl Header {
    /// Returns a header with a new master key.
    ///
    /// # Errors
    /// When the system's random number generator fails.
    pub fn random(cipher: Cipher, payload_sector: u32) -> Result<Header, Unspecified> {
        let mut header = Header {
            cipher,
            master_key: vec![0; cipher.key_bytes() as usize],
            digest_salt: [0; 32],
            slot_salt: [0; 32],
            uuid: Uuid::now_v7(),
            payload_sector,
        };
        for bytes in [&mut header.master_key[..], &mut header.digest_salt, &mut header.slot_salt] {
            aws_lc_rs::rand::fill(bytes)?;
        }
        Ok(header)
    }

    /// Returns the header up to the end of its first key slot, which `passphrase` opens. The rest, up to the data, is unused.
    ///
    /// # Errors
    /// When the master key has the wrong length.
    pub fn to_bytes(&self, passphrase: &[u8]) -> Result<Vec<u8>, Unspecified> {
        let key_bytes = self.cipher.key_bytes();
        let padded =
            |text: &str, length| Vec::from_iter(text.bytes().chain(std::iter::repeat(0)).take(length));
        let mut header = b"LUKS\xba\xbe\x00\x01".to_vec();
        header.extend(["aes", self.cipher.mode(), "sha256"].into_iter().flat_map(|name| padded(name, 32)));
        header.extend([self.payload_sector, key_bytes].into_iter().flat_map(u32::to_be_bytes));
        header.extend(stretch(&self.master_key, &self.digest_salt, DIGEST_BYTES));
        header.extend(self.digest_salt);
        header.extend(ITERATIONS.get().to_be_bytes());
        header.extend(padded(&self.uuid.to_string(), 40));
        for slot in 0..SLOTS {
            let state = if slot == 0 { SLOT_ENABLED } else { SLOT_DISABLED };
            let first_sector = ALIGNMENT + slot * self.cipher.slot_sectors();
            header.extend([state, ITERATIONS.get()].into_iter().flat_map(u32::to_be_bytes));
            header.extend(self.slot_salt);
            header.extend([first_sector, STRIPES].into_iter().flat_map(u32::to_be_bytes));
        }
        let mut stripes = split(&self.master_key);
        self.cipher.encrypt(&stretch(passphrase, &self.slot_salt, key_bytes as usize), &mut stripes)?;
        header.resize(ALIGNMENT as usize * SECTOR_BYTES, 0);
        header.extend(stripes);
        Ok(header)
    }
}

fn stretch(secret: &[u8], salt: &[u8], length: usize) -> Vec<u8> {
    let mut key = vec![0; length];
    pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, ITERATIONS, salt, secret, &mut key);
    key
}

/// Splits a key into anti-forensic stripes. All but the last are zero: Rempart erases data by destroying its passphrase, and never by
/// overwriting a slot.
fn split(key: &[u8]) -> Vec<u8> {
    let mut stripes = vec![0; (STRIPES as usize - 1) * key.len()];
    for (number, part) in (0_u32..).zip(key.chunks(digest::SHA256_OUTPUT_LEN)) {
        let mut diffused = vec![0; part.len()];
        for _ in 1..STRIPES {
            diffused = digest::digest(&digest::SHA256, &[&number.to_be_bytes()[..], &diffused].concat())
                .as_ref()
                .to_vec();
        }
        stripes.extend(diffused.iter().zip(part).map(|(diffused, key)| diffused ^ key));
    }
    stripes
}
