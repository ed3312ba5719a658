//! The ciphers of sectors.

use aes::Aes256;
use aes::cipher::KeyInit as _;
use aws_lc_rs::cipher::{
    AES_256, DecryptingKey, DecryptionContext, EncryptingKey, EncryptionContext, UnboundCipherKey,
};
use aws_lc_rs::digest;
use aws_lc_rs::error::Unspecified;
use aws_lc_rs::iv::FixedLength;
use xts_mode::{Xts128, get_tweak_default};

use crate::SECTOR_BYTES;

/// A mode of AES-256.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cipher {
    /// The mode of volumes, whose data QEMU encrypts.
    Xts,
    /// The mode of the controllers' containers, whose data aws-lc-rs encrypts. It offers no XTS.
    CbcEssiv,
}

impl Cipher {
    /// Returns the length of a key.
    pub const fn key_bytes(self) -> u32 {
        match self {
            Cipher::Xts => 64,
            Cipher::CbcEssiv => 32,
        }
    }

    pub(crate) const fn mode(self) -> &'static str {
        match self {
            Cipher::Xts => "xts-plain64",
            Cipher::CbcEssiv => "cbc-essiv:sha256",
        }
    }

    /// Encrypts sectors in place, beginning with the number 0.
    pub(crate) fn encrypt(self, key: &[u8], sectors: &mut [u8]) -> Result<(), Unspecified> {
        match self {
            Cipher::Xts => {
                let aes = |half| Aes256::new_from_slice(half).map_err(|_| Unspecified);
                let (data_key, tweak_key) = key.split_at(key.len() / 2);
                Xts128::new(aes(data_key)?, aes(tweak_key)?).encrypt_area(
                    sectors,
                    SECTOR_BYTES,
                    0,
                    get_tweak_default,
                );
                Ok(())
            }
            Cipher::CbcEssiv => CbcEssiv::new(key)?.encrypt(0, sectors),
        }
    }
}

/// Encrypts and decrypts whole sectors with [`Cipher::CbcEssiv`].
pub struct CbcEssiv {
    iv: EncryptingKey,
    encrypting: EncryptingKey,
    decrypting: DecryptingKey,
}

impl CbcEssiv {
    /// Prepares the cipher.
    ///
    /// # Errors
    /// When the key has the wrong length.
    pub fn new(key: &[u8]) -> Result<CbcEssiv, Unspecified> {
        let aes = |key| UnboundCipherKey::new(&AES_256, key);
        let salt = digest::digest(&digest::SHA256, key);
        Ok(CbcEssiv {
            iv: EncryptingKey::ecb(aes(salt.as_ref())?)?,
            encrypting: EncryptingKey::cbc(aes(key)?)?,
            decrypting: DecryptingKey::cbc(aes(key)?)?,
        })
    }

    fn iv(&self, sector: u64) -> Result<FixedLength<16>, Unspecified> {
        let mut block = u128::from(sector).to_le_bytes();
        self.iv.less_safe_encrypt(&mut block, EncryptionContext::None)?;
        Ok(block.into())
    }

    /// Encrypts sectors in place, of which the first has the number `first`.
    ///
    /// # Errors
    /// When the last sector is incomplete.
    pub fn encrypt(&self, first: u64, sectors: &mut [u8]) -> Result<(), Unspecified> {
        for (number, sector) in (first..).zip(sectors.chunks_mut(SECTOR_BYTES)) {
            self.encrypting.less_safe_encrypt(sector, EncryptionContext::Iv128(self.iv(number)?))?;
        }
        Ok(())
    }

    /// Reverses [`CbcEssiv::encrypt`].
    ///
    /// # Errors
    /// When the last sector is incomplete.
    pub fn decrypt(&self, first: u64, sectors: &mut [u8]) -> Result<(), Unspecified> {
        for (number, sector) in (first..).zip(sectors.chunks_mut(SECTOR_BYTES)) {
            self.decrypting.decrypt(sector, DecryptionContext::Iv128(self.iv(number)?))?;
        }
        Ok(())
    }
}
