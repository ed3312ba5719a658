use std::process::Command;

use super::*;

const KEY: [u8; 32] = [7; 32];

fn encrypt(plaintext: &[u8], piece_bytes: usize, file: &File) -> (LuksContainer, BlobSpec) {
    let mut encryptor = LuksEncryptor::begin(LuksContainer::new(KEY, "ab").unwrap(), file).unwrap();
    plaintext.chunks(piece_bytes).for_each(|piece| encryptor.write(piece, file).unwrap());
    encryptor.finish(file).unwrap()
}

#[test]
fn qemu_and_the_controller_read_back_an_encrypted_upload() {
    let directory = tempfile::tempdir().unwrap();
    let (path, clear) = (directory.path().join("blob"), directory.path().join("clear"));
    let plaintext: Vec<u8> = b"confidential\n".iter().copied().cycle().take(70_001).collect();
    let file = File::create_new(&path).unwrap();
    let (container, blob) = encrypt(&plaintext, 333, &file);
    let stored = std::fs::read(&path).unwrap();
    assert_eq!(blob.size_bytes, stored.len() as u64);
    assert_eq!(blob.sha256, hex::encode(digest::digest(&digest::SHA256, &stored).as_ref()));
    assert!(!stored.windows(12).any(|window| window == b"confidential"));
    assert_eq!(
        encrypt(&plaintext, 4096, &tempfile::tempfile().unwrap()).1,
        blob,
        "a repeated upload is the same blob"
    );

    for (offset, length) in [(0, 70_001), (511, 2), (69_999, 2), (1024, 0)] {
        let mut read = vec![0; length];
        container.read_exact_at(&file, offset as u64, &mut read).unwrap();
        assert_eq!(read, plaintext[offset..offset + length]);
    }

    let convert = |key: &[u8]| {
        let source = format!("driver=luks,key-secret=key,file.filename={}", path.display());
        let mut command = Command::new("qemu-img");
        command.args([
            "convert",
            "--object",
            &format!("secret,id=key,data={}", hex::encode(key)),
            "--image-opts",
            &source,
        ]);
        command.args(["-O", "raw"]).arg(&clear).output().unwrap()
    };
    assert!(!convert(&[8; 32]).status.success());
    let converted = convert(&KEY);
    assert!(converted.status.success(), "{}", String::from_utf8_lossy(&converted.stderr));
    assert!(std::fs::read(&clear).unwrap().starts_with(&plaintext));
}
