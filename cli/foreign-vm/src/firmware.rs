//! Reads the volumes on which Proxmox and libvirt keep a guest's UEFI variables and its TPM.

/// The first bytes of swtpm's single-file format.
const LINEAR_MAGIC: &[u8] = b"nilmptws\x01";

/// The offset of the first variable in OVMF's store, after the headers of the volume and of the store.
const FIRST_VARIABLE: usize = 100;
const VARIABLE_MAGIC: &[u8] = b"\xaa\x55";
const VARIABLE_HEADER_BYTES: usize = 60;
/// The bit in the state of a variable that is cleared to delete it.
const NOT_DELETED: u8 = 2;

fn length_at(bytes: &[u8], offset: usize) -> Option<usize> {
    usize::try_from(u32::from_le_bytes(*bytes.get(offset..)?.first_chunk()?)).ok()
}

/// Returns the state of a TPM as libvirt stores it, given either that or Proxmox's volume. Returns `None` if there is no state.
pub fn tpm_state(file: &[u8]) -> Option<&[u8]> {
    if !file.starts_with(LINEAR_MAGIC) {
        // The volume of a guest that has never started has only zeros.
        return Some(file).filter(|file| file.iter().any(|byte| *byte != 0));
    }
    // The header has a table of offsets and lengths, whose first entry is the permanent state.
    file.get(length_at(file, 12)?..)?.get(..length_at(file, 16)?).filter(|state| !state.is_empty())
}

/// Returns the store of UEFI variables on a volume, which its storage may have padded.
pub fn variable_store(mut volume: Vec<u8>) -> Vec<u8> {
    volume.truncate(length_at(&volume, 32).unwrap_or(0));
    volume
}

/// Turns Secure Boot off by deleting the platform key, and keeps the boot entries.
///
/// With that key, the ordinary firmware of Debian 12 would enforce Secure Boot and that of Debian 13 would not, so a guest would
/// depend on its host. A rebuild from an unsigned image would not boot either.
pub fn delete_platform_key(store: &mut [u8]) {
    let mut offset = FIRST_VARIABLE;
    while let Some(variable) = store.get_mut(offset..).filter(|rest| rest.starts_with(VARIABLE_MAGIC)) {
        let Some((name_bytes, data_bytes)) = length_at(variable, 36).zip(length_at(variable, 40)) else {
            return;
        };
        if variable.get(VARIABLE_HEADER_BYTES..VARIABLE_HEADER_BYTES + name_bytes) == Some(b"P\0K\0\0\0") {
            variable[2] &= !NOT_DELETED;
        }
        offset = (offset + VARIABLE_HEADER_BYTES + name_bytes + data_bytes).next_multiple_of(4);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tpm_state_is_found_in_the_file_that_swtpm_writes() {
        let path = std::env::temp_dir().join(format!("rempart-tpm-{}", std::process::id()));
        let setup = std::process::Command::new("swtpm_setup")
            .args(["--tpm2", "--tpm-state", &format!("file://{}", path.display())])
            .output();
        assert!(setup.unwrap().status.success());
        let volume = std::fs::read(&path).unwrap();
        std::fs::remove_file(path).unwrap();
        // A state has its length in its own header.
        let state = tpm_state(&volume).unwrap();
        assert_eq!(state[6..10], u32::try_from(state.len()).unwrap().to_be_bytes());
        assert_eq!(
            [tpm_state(state), tpm_state(&volume[..500]), tpm_state(&[0; 9])],
            [Some(state), None, None]
        );
    }
}
