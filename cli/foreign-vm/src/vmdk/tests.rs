use super::*;

const DESCRIPTOR: &str = "# Disk DescriptorFile\r
CID=00abcdef\r
parentCID=12345678\r
createType=\"vmfsSparse\"\r
parentFileNameHint=\"/vmfs/volumes/a/base.vmdk\"\r
RW 2048 VMFS \"a b-flat.vmdk\"\r
RDONLY 4 FLAT \"json:{}\" 8\r
  RW 16 SESPARSE \"a-sesparse.vmdk\"\r
ddb.adapterType = \"lsilogic\"\r
\0\0RW 1 FLAT \"hidden\" 0";

#[test]
fn rewritten_descriptor_has_none_of_the_original_names() {
    let descriptor = Descriptor::parse(DESCRIPTOR.as_bytes()).unwrap();
    assert_eq!(descriptor.parent, Some(("/vmfs/volumes/a/base.vmdk".to_owned(), 0x1234_5678)));
    assert_eq!((&*descriptor.extents[0].file, descriptor.size_bytes()), ("a b-flat.vmdk", 2068 * 512));
    let rewritten = descriptor.rewritten(|position| position.to_string());
    let expected = "CID=00abcdef\nparentCID=12345678\ncreateType=\"vmfs\"\nRW 2048 FLAT \"0\" 0\nRW 4 FLAT \"1\" 8\nRW 16 SESPARSE \"2\"\n";
    assert!(rewritten.ends_with(expected), "{rewritten}");
}

#[test]
fn descriptors_that_qemu_would_misread_are_refused() {
    for (from, to, word) in [
        ("2048 VMFS \"a b-flat.vmdk\"", "2048 ZERO", "not supported"),
        ("RDONLY", "NOACCESS", "not supported"),
        ("2048 VMFS", "2048 VMFSRDM", "physical device"),
        ("vmfsSparse", "vmfsPassthroughRawDeviceMap", "physical device"),
        ("ddb.adapterType", "encryptionKeys", "encrypted"),
        ("parentFileNameHint", "comment", "does not name its parent"),
        ("2048", "999999999999", "larger than"),
    ] {
        let why = Descriptor::parse(DESCRIPTOR.replace(from, to).as_bytes()).unwrap_err();
        assert!(why.contains(word), "{to}: {why}");
    }
    assert!(embedded_descriptor(&[&b"KDMV"[..], &[0; 508]].concat()).unwrap_err().contains("other files"));
}
