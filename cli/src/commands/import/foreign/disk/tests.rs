use std::process::Command;

use super::*;
use crate::commands::image::archive_members;
use crate::commands::import::stream::{BlockSource as _, BlockWriter};

/// A directory `vm` with a disk of 2 MiB in `disk.raw`, beside a file `secret` that must never be read.
struct Directory(tempfile::TempDir);

impl Directory {
    fn new(script: &str) -> Directory {
        let directory = Directory(tempfile::tempdir().unwrap());
        let setup = "yes secret | head -c 2M >secret; mkdir vm; cd vm; seq 200000 >disk.raw; truncate -s 2M disk.raw
            vmdk() { qemu-img convert -f raw -O vmdk -o subformat=$1 disk.raw \"$2\"; }
            flat() { printf '# Disk DescriptorFile\\ncreateType=\"vmfs\"\\nRW 4096 FLAT \"%s\" 0\\n' \"$1\"; }";
        let output = Command::new("sh")
            .args(["-ec", &format!("{setup}\n{script}")])
            .current_dir(&directory.0)
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        directory
    }

    /// Imports a disk, and returns whether it has the content of `disk.raw`. `ARCHIVE:NAME` is a member of an archive.
    async fn import(&self, name: &str, reference: FileReference) -> Result<bool> {
        let vm = self.0.path().join("vm");
        let (files, name) = match name.split_once(".ova:") {
            None => (FileSet::Directory(vm.clone()), name),
            Some((archive, name)) => {
                let members = archive_members(&vm.join(format!("{archive}.ova"))).unwrap();
                (FileSet::Archive(std::sync::Arc::new(members.into_iter().collect()), String::new()), name)
            }
        };
        let data = DiskData::find(
            &files,
            &FileReference { location: name.into(), names: vec![name.into()], ..reference },
        )?;
        assert_eq!(data.inspect(&Screen::new(), 2 << 20).await?, 2 << 20, "{name}");
        let disk = data.stream(&Screen::new(), 2 << 20).await?;
        assert!(!matches!(disk.reader, DiskReader::Qemu { _staged: Some(_), .. }), "{name} was copied");
        disk.read(&mut [BlockWriter::expecting(&std::fs::read(vm.join("disk.raw")).unwrap())])?;
        let file = data.prepare(&Screen::new(), 2 << 20).await?;
        let mut compare = Command::new("qemu-img");
        compare
            .args(["compare", "-q", "-f", file.format.name(), "-F", "raw"])
            .arg(&file.path)
            .arg(vm.join("disk.raw"));
        Ok(compare.status().unwrap().success())
    }
}

fn chunked(size_bytes: Option<u64>) -> FileReference {
    FileReference { chunk_bytes: Some(100_000), size_bytes, ..FileReference::default() }
}

#[tokio::test]
async fn disks_arrive_intact_however_they_are_stored() {
    let long = "long-".repeat(25);
    let directory = Directory::new(&format!(
        "vmdk monolithicSparse base.vmdk
        qemu-img create -q -f vmdk -o subformat=twoGbMaxExtentSparse -b base.vmdk -F vmdk middle.vmdk
        qemu-io -c 'write -P 1 0 128k' middle.vmdk; qemu-io -f raw -c 'write -P 1 0 128k' disk.raw
        qemu-img create -q -f vmdk -b \"$PWD/middle.vmdk\" -F vmdk top.vmdk
        qemu-io -c 'write -P 2 64k 512' top.vmdk; qemu-io -f raw -c 'write -P 2 64k 512' disk.raw
        vmdk streamOptimized stream.vmdk; vmdk monolithicFlat 'a b.vmdk'; vmdk twoGbMaxExtentSparse split.vmdk
        gzip -k stream.vmdk; split -d -a 9 -b 100000 stream.vmdk.gz chunks.vmdk.; cp stream.vmdk {long}.vmdk
        zstd -q disk.raw; flat disk.raw >raw.vmdk; tar --format=pax -cf all.ova ./stream.vmdk.gz chunks.vmdk.* {long}.vmdk raw.vmdk disk.raw"
    ));
    let in_archive = ["stream.vmdk.gz", "chunks.vmdk", &format!("{long}.vmdk"), "raw.vmdk"]
        .map(|name| format!("all.ova:{name}"));
    for name in ["top.vmdk", "stream.vmdk", "a b.vmdk", "split.vmdk", "chunks.vmdk", "disk.raw.zst"]
        .into_iter()
        .chain(in_archive.iter().map(String::as_str))
    {
        assert!(directory.import(name, chunked(None)).await.unwrap(), "{name}");
    }
}

/// QEMU cannot write ESXi's format vmfsSparse, so the test writes a snapshot whose first sector has changed.
#[tokio::test]
async fn snapshot_of_esxi_is_merged_with_its_flat_disk() {
    let directory = Directory::new(
        r#"cp disk.raw a-flat.vmdk; qemu-io -f raw -c 'write -P 7 0 512' disk.raw
        descriptor() { printf '# Disk DescriptorFile\nCID=%s\nparentCID=%s\ncreateType="%s"\nparentFileNameHint="%s"\nRW 4096 %s "%s"\n' "$@"; }
        descriptor 1 ffffffff vmfs '' VMFS a-flat.vmdk >a.vmdk; descriptor 2 1 vmfsSparse a.vmdk VMFSSPARSE a-1-delta.vmdk >a-1.vmdk"#,
    );
    // The header has 4 sectors, the directory 1, and its only table 32.
    let mut delta = vec![0; 37 * 512];
    for (word, value) in [
        (0, u32::from_le_bytes(*b"COWD")),
        (1, 1),
        (2, 3),
        (3, 4096),
        (4, 1),
        (5, 4),
        (6, 1),
        (512, 5),
        (640, 37),
    ] {
        delta[4 * word..][..4].copy_from_slice(&value.to_le_bytes());
    }
    std::fs::write(directory.0.path().join("vm/a-1-delta.vmdk"), [delta, vec![7; 512]].concat()).unwrap();
    assert!(directory.import("a-1.vmdk", FileReference::default()).await.unwrap());
}

#[tokio::test]
async fn header_that_a_guest_wrote_on_its_raw_disk_is_only_data() {
    let directory = Directory::new("flat ../secret | dd of=disk.raw conv=notrunc; cp disk.raw a");
    let raw = || FileReference { format: DiskFormat::ByExtension, ..FileReference::default() };
    assert!(directory.import("a", raw()).await.unwrap());
    let directory =
        Directory::new("qemu-img create -f qcow2 -b ../secret -F raw b; truncate -s 2M b; cp b disk.raw");
    assert!(directory.import("b", raw()).await.unwrap());
}

#[tokio::test]
async fn files_outside_the_directory_and_incomplete_disks_are_refused() {
    let directory = Directory::new(
        "flat ../secret >up.vmdk; flat \"$PWD/../secret\" >absolute.vmdk; ln -s ../secret link.raw; flat link.raw >link.vmdk
        cp ../secret .key.raw; flat .key.raw >hidden.vmdk; mkfifo pipe.raw
        qemu-img create -f qcow2 -b ../secret -F raw overlay.qcow2
        qemu-img create -f qcow2 -o data_file=data,data_file_raw=on external.qcow2 2M
        vmdk monolithicSparse ../base.vmdk; qemu-img create -f vmdk -b ../base.vmdk -F vmdk orphan.vmdk
        vmdk monolithicSparse old.vmdk; qemu-img create -f vmdk -b old.vmdk -F vmdk stale.vmdk; qemu-io -c 'write 0 512' old.vmdk
        printf '# Disk DescriptorFile\\nCID=1\\nparentCID=1\\nparentFileNameHint=\"loop.vmdk\"\\nRW 1 FLAT \"disk.raw\" 0' >loop.vmdk
        vmdk twoGbMaxExtentSparse nested.vmdk; dd if=/dev/zero of=nested-s001.vmdk bs=1 seek=12 count=8 conv=notrunc
        vmdk twoGbMaxExtentSparse split.vmdk; vmdk monolithicFlat flat.vmdk; vmdk monolithicSparse sparse.vmdk; vmdk streamOptimized stream.vmdk
        tar -cf cut.ova stream.vmdk; split -d -a 9 -b 100000 disk.raw gap.raw.; split -d -a 9 -b 100000 disk.raw end.raw.
        rm gap.raw.000000001 end.raw.000000020; truncate -s 200k cut.ova split-s001.vmdk flat-flat.vmdk sparse.vmdk stream.vmdk
        qemu-img convert -f raw -O qcow2 disk.raw cut.qcow2; cp disk.raw cut.raw; truncate -s 1M cut.qcow2 cut.raw
        gzip <stream.vmdk >inner.vmdk; head -c 69M /dev/zero | zstd >bomb.vmdk",
    );
    for (name, word) in [
        ("../secret", "is not in"),
        ("link.raw", "not a regular file inside"),
        ("pipe.raw", "not a regular file inside"),
        ("up.vmdk", "extent ../secret is not in"),
        ("absolute.vmdk", "secret is not in"),
        ("link.vmdk", "not a regular file inside"),
        ("hidden.vmdk", "is not in"),
        ("overlay.qcow2", "backing file"),
        ("external.qcow2", "in another file"),
        ("orphan.vmdk", "snapshot of base.vmdk"),
        ("stale.vmdk", "has changed since"),
        ("loop.vmdk", "more than 32 snapshots"),
        ("nested.vmdk", "in other files"),
        ("split.vmdk", "truncated"),
        ("flat.vmdk", "truncated"),
        ("sparse.vmdk", "truncated"),
        ("stream.vmdk", "the file is complete"),
        ("inner.vmdk", "truncated"),
        ("cut.ova:stream.vmdk", "truncated"),
        ("cut.qcow2", "truncated"),
        ("cut.raw", "truncated"),
        ("gap.raw", "gap.raw.000000001 is not in"),
        ("end.raw", "end.raw.000000020 is not in"),
        ("bomb.vmdk", "far larger"),
    ] {
        let why = directory
            .import(name, chunked(["end.raw", "cut.raw"].contains(&name).then_some(2 << 20)))
            .await
            .expect_err(name)
            .text;
        assert!(why.contains(word), "{name}: {why}");
    }
}

#[tokio::test]
async fn compressed_raw_disk_that_lacks_a_member_is_refused() {
    let directory = Directory::new("head -c 1M disk.raw | gzip >half.raw.gz");
    let declared = FileReference { raw_bytes: Some(2 << 20), ..FileReference::default() };
    let data = DiskData::named(&directory.0.path().join("vm/half.raw.gz"), Some(&declared)).unwrap();
    let disk = data.stream(&Screen::new(), 2 << 20).await.unwrap();
    let whole = std::fs::read(directory.0.path().join("vm/disk.raw")).unwrap();
    let streamed = disk.read(&mut [BlockWriter::expecting(&whole)]).unwrap_err();
    let staged = data.prepare(&Screen::new(), 2 << 20).await.unwrap_err();
    assert!(
        streamed.text.contains("truncated") && staged.text.contains("truncated"),
        "{streamed:?} {staged:?}"
    );
}

#[tokio::test]
async fn disk_of_a_running_guest_is_refused() {
    use std::io::{Read as _, Write as _};
    let directory = Directory::new("cp disk.raw locked.raw; mkdir locked.raw.lck");
    let refusal = async |name| directory.import(name, FileReference::default()).await.unwrap_err().text;
    assert!(refusal("locked.raw").await.contains("VMware has locked it"));

    let mut qemu = Command::new("qemu-io");
    qemu.args(["-f", "raw"]).arg(directory.0.path().join("vm/disk.raw"));
    let mut qemu =
        qemu.stdin(std::process::Stdio::piped()).stdout(std::process::Stdio::piped()).spawn().unwrap();
    // It prompts once it has opened the file.
    qemu.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
    assert!(refusal("disk.raw").await.contains("a running guest has locked it"));
    qemu.stdin.take().unwrap().write_all(b"quit\n").unwrap();
    qemu.wait().unwrap();
    assert!(directory.import("disk.raw", FileReference::default()).await.unwrap());
}

#[tokio::test]
async fn disk_that_differs_from_the_manifest_is_refused() {
    let directory = Directory::new(
        "for n in 1 256 512; do cp disk.raw \"a ($n).raw\"; sha${n}sum --tag \"a ($n).raw\"; done | sed 's/$/\\r/' >a.mf",
    );
    let vm = directory.0.path().join("vm");
    let find = |name: &str| Segment::whole(&vm.join(name)).ok();
    let manifest = crate::commands::image::ApplianceManifest::read(&find("a.mf").unwrap(), find).unwrap();
    for name in ["a (1).raw", "a (256).raw", "a (512).raw"] {
        let disk = [find(name).unwrap()];
        manifest.verify(&Screen::new(), &disk).await.unwrap();
        std::fs::write(vm.join(name), vec![0; 2 << 20]).unwrap();
        assert!(
            manifest.verify(&Screen::new(), &disk).await.unwrap_err().text.contains("is damaged"),
            "{name}"
        );
    }
}
