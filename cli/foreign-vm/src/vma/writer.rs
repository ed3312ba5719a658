//! Writes VMA backups for tests, because Proxmox's own tool is not packaged for Debian.

use md5::{Digest as _, Md5};

fn put(bytes: &mut [u8], offset: usize, value: usize) {
    bytes[offset..offset + 4].copy_from_slice(&u32::try_from(value).expect("a small number").to_be_bytes());
}

/// Writes the digest of a header into it.
pub(crate) fn seal(header: &mut [u8], offset: usize) {
    header[offset..offset + 16].fill(0);
    let digest = Md5::digest(&*header);
    header[offset..offset + 16].copy_from_slice(&digest);
}

/// Returns a backup of `disks`, with their clusters in reverse order.
pub(crate) fn backup(config: &str, disks: &[(&str, &[u8])]) -> Vec<u8> {
    let mut file = vec![0; 12289];
    file[..8].copy_from_slice(b"VMA\0\0\0\0\x01");
    let devices = (1..).zip(disks).map(|(id, (name, _))| (4096 + 32 * id, format!("{name}\0")));
    for (pointer, text) in
        [(2044, "qemu-server.conf\0".to_owned()), (3068, config.to_owned())].into_iter().chain(devices)
    {
        let position = file.len() - 12288;
        put(&mut file, pointer, position);
        file.extend(u16::try_from(text.len()).expect("a short text").to_le_bytes());
        file.extend(text.bytes());
    }
    let mut clusters = Vec::new();
    for (id, (_, content)) in (1_u8..).zip(disks) {
        put(&mut file, 4096 + 32 * usize::from(id) + 12, content.len());
        clusters.extend(content.chunks(65536).enumerate().map(|(number, cluster)| (id, number, cluster)));
    }
    let size = file.len();
    [(48, 12288), (52, size - 12288), (56, size)]
        .into_iter()
        .for_each(|(offset, value)| put(&mut file, offset, value));
    seal(&mut file, 32);
    for extent in clusters.rchunks(59) {
        let (mut header, mut data) = ([&b"VMAE"[..], &[0; 508]].concat(), Vec::new());
        for (entry, (id, number, cluster)) in header[40..].chunks_mut(8).zip(extent) {
            let mut mask = 0;
            for (bit, block) in
                cluster.chunks(4096).enumerate().filter(|(_, block)| **block != [0; 4096][..block.len()])
            {
                mask |= 1 << bit;
                data.extend_from_slice(block);
                data.resize(data.len().next_multiple_of(4096), 0);
            }
            put(entry, 0, mask << 16 | usize::from(*id));
            put(entry, 4, *number);
        }
        put(&mut header, 4, data.len() / 4096);
        seal(&mut header, 24);
        file.extend(header.into_iter().chain(data));
    }
    file
}
