//! Recognises the state file of swtpm, `tpm2-00.permall`, by its framing. Only swtpm interprets the content.

/// Maximum size of a state file. A TPM whose memory is full stays below it.
pub const MAX_BYTES: usize = 192 << 10;

/// The last bytes of the state of a TPM 2.0. A file that was torn by a power cut, or that swtpm has encrypted, lacks them.
const TRAILER: [u8; 4] = [0xab, 0x36, 0x47, 0x23];
/// The position of the file's length in its header.
const LENGTH_AT: usize = 6;

/// Returns whether `file` is the complete, unencrypted state of a TPM 2.0.
pub fn is_complete(file: &[u8]) -> bool {
    let declared =
        file.get(LENGTH_AT..).and_then(<[u8]>::first_chunk).map(|bytes| u32::from_be_bytes(*bytes));
    file.len() <= MAX_BYTES && declared == u32::try_from(file.len()).ok() && file.ends_with(&TRAILER)
}
