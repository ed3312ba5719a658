//! Detects a file's format from its first bytes: disks that the API accepts, disks that `qemu-img` can convert, and files commonly
//! given by mistake.

use rempart_decompress::CompressionFormat;

use super::segment::Segment;

/// Number of bytes inspected. The signature of a CD image follows its first 32 KiB.
pub(super) const WINDOW: u64 = 64 << 10;

/// The detected format of a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Content {
    /// A qcow2 disk that the API accepts as is.
    Qcow2 {
        /// Size of the disk.
        virtual_size_bytes: u64,
    },
    /// A disk that has to be converted.
    Foreign(ForeignFormat),
    /// A virtual appliance: an archive with disks.
    Appliance,
    /// A compressed file, whose content is detected after decompression.
    Compressed(CompressionFormat),
    /// Not a usable disk: a description, and advice for the user.
    Other(&'static str, &'static str),
    /// A CD image, which may also be a valid disk.
    Cd,
    /// A raw disk with a boot sector.
    Bootable,
    /// Unrecognised; possibly a raw disk.
    Unknown,
}

/// A format that `qemu-img` reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ForeignFormat {
    /// Display name.
    pub(super) name: &'static str,
    /// QEMU's driver name.
    pub(crate) driver: &'static str,
}

const fn foreign(name: &'static str, driver: &'static str) -> Content {
    Content::Foreign(ForeignFormat { name, driver })
}

const VMDK: Content = foreign("a VMDK image", "vmdk");
const VHD: Content = foreign("a VHD image", "vpc");
const PARALLELS: Content = foreign("a Parallels image", "parallels");
const SPLIT_VMDK: Content = Content::Other(
    "a VMDK descriptor whose data is in other files",
    "Convert it in the directory of those files: qemu-img convert -f vmdk -O qcow2 FILE disk.qcow2",
);
const WEB_PAGE: Content = Content::Other(
    "a web page",
    "The download URL did not point to the file: open it in a browser and copy the direct link",
);
const ARCHIVE: Content = Content::Other("an archive", "Extract it and pass the disk file");

/// File signatures: offset, magic bytes, and the format that they identify.
const SIGNATURES: [(usize, &[u8], Content); 21] = [
    (0, b"KDMV", VMDK),
    (0, b"COWD", SPLIT_VMDK),
    (0, b"# Disk DescriptorFile", SPLIT_VMDK),
    (0, b"vhdxfile", foreign("a VHDX image", "vhdx")),
    (0, b"conectix", VHD),
    (64, b"\x7f\x10\xda\xbe", foreign("a VDI image", "vdi")),
    (0, b"QED\0", foreign("a QED image", "qed")),
    (0, b"WithoutFreeSpace", PARALLELS),
    (0, b"WithouFreSpacExt", PARALLELS),
    (0, b"BZh", Content::Other("compressed with bzip2", "Decompress it: bunzip2 FILE")),
    (0, b"\x04\x22\x4d\x18", Content::Other("compressed with lz4", "Decompress it: unlz4 FILE")),
    (0, b"\x89LZO\0", Content::Other("compressed with lzop", "Decompress it: lzop -d FILE")),
    (0, b"PK\x03\x04", ARCHIVE),
    (0, b"7z\xbc\xaf\x27\x1c", ARCHIVE),
    (0, b"Rar!", ARCHIVE),
    (257, b"ustar", Content::Appliance),
    (0, b"<!DOCTYPE", WEB_PAGE),
    (0, b"<!doctype", WEB_PAGE),
    (0, b"<html", WEB_PAGE),
    (0x8001, b"CD001", Content::Cd),
    // A DVD with only a UDF file system.
    (0x8001, b"BEA01", Content::Cd),
];

/// Signature in the footer of a fixed-size VHD.
const VHD_FOOTER: &[u8] = b"conectix";

impl Content {
    /// Detects the format from the first [`WINDOW`] bytes of a file.
    pub(crate) fn detect(window: &[u8]) -> Content {
        if window.starts_with(b"QFI\xfb") {
            return qcow(window);
        }
        // QEMU would read a differencing disk as if the data in its parent were zeros.
        if window.starts_with(VHD_FOOTER) && number(window, 60, 4) == 4 {
            return Content::Other("a differencing VHD", "Merge it into its parent in Hyper-V");
        }
        if let Some(format) = CompressionFormat::detect(window) {
            return Content::Compressed(format);
        }
        let has_magic = |(offset, bytes, _): &&(usize, &[u8], Content)| {
            window.get(*offset..).is_some_and(|rest| rest.starts_with(bytes))
        };
        match SIGNATURES.iter().find(has_magic) {
            Some((_, _, content)) => content.clone(),
            None if window.get(510..512) == Some(b"\x55\xaa") => Content::Bootable,
            None => Content::Unknown,
        }
    }

    /// Detects the format of a file from its header and, if that is inconclusive, its footer.
    pub(crate) fn of(file: &Segment) -> std::io::Result<Content> {
        let content = Content::detect(&file.read(0, WINDOW)?);
        let may_be_vhd = matches!(content, Content::Bootable | Content::Unknown) && file.size_bytes > 512;
        Ok(if may_be_vhd && file.read(file.size_bytes - 512, 8)? == VHD_FOOTER { VHD } else { content })
    }
}

fn number(window: &[u8], offset: usize, length: usize) -> u64 {
    let bytes = window.get(offset..offset + length).unwrap_or_default();
    bytes.iter().fold(0, |value, byte| (value << 8) | u64::from(*byte))
}

/// Classifies a qcow file, including variants that the API rejects but `qemu-img` can convert.
fn qcow(window: &[u8]) -> Content {
    if window.len() < 72 {
        return Content::Other("a truncated qcow2 image", "Check that the file is complete");
    }
    if number(window, 8, 8) != 0 {
        return Content::Other(
            "an overlay that depends on a backing file",
            "Flatten it next to its backing file: qemu-img convert -O qcow2 FILE whole.qcow2",
        );
    }
    let (version, snapshots) = (number(window, 4, 4), number(window, 60, 4));
    match version {
        // QEMU would open the data file, which may be any path, even to inspect the image.
        3.. if number(window, 72, 8) & 4 != 0 => Content::Other(
            "a qcow2 image whose data is in another file",
            "If you trust it, convert it in its directory: qemu-img convert -f qcow2 -O qcow2 FILE whole.qcow2",
        ),
        1 => foreign("a qcow version 1 image", "qcow"),
        _ if snapshots != 0 => foreign("a qcow2 image with internal snapshots, which are dropped", "qcow2"),
        _ => Content::Qcow2 { virtual_size_bytes: number(window, 24, 8) },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn format_is_detected_from_the_header() {
        let at = |offset: usize, bytes: &[u8]| {
            let mut window = vec![0; 0x9000];
            window[offset..offset + bytes.len()].copy_from_slice(bytes);
            Content::detect(&window)
        };
        assert!(matches!(at(0, b"KDMV"), Content::Foreign(ForeignFormat { driver: "vmdk", .. })));
        assert!(matches!(at(64, b"\x7f\x10\xda\xbe"), Content::Foreign(ForeignFormat { driver: "vdi", .. })));
        assert_eq!(at(0x8001, b"CD001"), Content::Cd);
        assert!(matches!(at(0, b"<!DOCTYPE html>"), Content::Other("a web page", _)));
        assert_eq!(at(0, b"\xfd7zXZ\0"), Content::Compressed(CompressionFormat::Xz));
        assert_eq!(at(257, b"ustar"), Content::Appliance);
        assert_eq!(at(510, b"\x55\xaa"), Content::Bootable);
        assert_eq!(at(9, b"x"), Content::Unknown);
        assert_eq!(Content::detect(b""), Content::Unknown);
        let qcow2 = |offset: usize, value: u8| {
            let mut header = *b"QFI\xfb\0\0\0\x03";
            let mut window = [0; 104];
            header[7] = if offset == 7 { value } else { 3 };
            window[..8].copy_from_slice(&header);
            window[24..32].copy_from_slice(&(3_u64 << 30).to_be_bytes());
            window[offset] = value;
            Content::detect(&window)
        };
        assert_eq!(qcow2(7, 3), Content::Qcow2 { virtual_size_bytes: 3 << 30 });
        assert!(
            matches!(qcow2(79, 4), Content::Other(description, _) if description.contains("another file"))
        );
        assert!(matches!(qcow2(7, 1), Content::Foreign(ForeignFormat { driver: "qcow", .. })));
        assert!(matches!(qcow2(63, 1), Content::Foreign(ForeignFormat { driver: "qcow2", .. })));
        assert!(
            matches!(qcow2(15, 1), Content::Other(description, _) if description.contains("backing file"))
        );
    }
}
