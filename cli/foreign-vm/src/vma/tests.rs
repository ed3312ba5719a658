use super::writer::{backup, seal};
use super::*;

/// Returns the configuration and the disks of a backup.
fn restore(mut file: &[u8]) -> Result<(String, Vec<Vec<u8>>)> {
    let header = Header::read(&mut file)?;
    let mut disks: Vec<_> =
        header.devices.values().map(|device| vec![0; device.size_bytes.try_into().unwrap()]).collect();
    header.read_data(&mut file, |id, offset, data| {
        let rest = disks[usize::from(id) - 1].get_mut(usize::try_from(offset).unwrap()..).unwrap_or_default();
        rest.iter_mut().zip(data).for_each(|(byte, new)| *byte = *new);
        Ok(())
    })?;
    Ok((header.config, disks))
}

#[test]
fn backup_is_restored_exactly_or_refused() {
    let mut sparse = vec![0; 70 * 65536 + 512];
    [0, 5000, 65536 * 69 + 61440, 65536 * 70 + 511].into_iter().for_each(|at| sparse[at] = 1);
    let full: Vec<u8> = (1..=251).cycle().take(2 * 65536 - 512).collect();
    let file = backup("memory: 1\n", &[("drive-scsi0", &sparse), ("drive-efidisk0", &full)]);
    assert!(restore(&file).unwrap() == ("memory: 1\n".to_owned(), vec![sparse, full]));

    let [first, second] = [0, 1]
        .map(|number| (0..file.len()).filter(|at| file[*at..].starts_with(b"VMAE")).nth(number).unwrap());
    for length in [30, 5000, first, first + 100, first + 600, second, file.len() - 1] {
        assert!(restore(&file[..length]).unwrap_err().to_string().contains("incomplete"), "{length}");
    }
    for (offset, is_sealed, word) in [
        (100, false, "checksum"),
        (first + 47, false, "checksum"),
        (first + 45, true, "outside"),
        (first + 47, true, "twice"),
    ] {
        let mut damaged = file.clone();
        damaged[offset] ^= 1;
        if is_sealed {
            seal(&mut damaged[first..first + 512], 24);
        }
        let why = restore(&damaged).unwrap_err().to_string();
        assert!(why.contains(word), "{offset}: {why}");
    }
}
