//! Removes encrypted disks from a domain's XML, so that a guest can start without them and have them hot-plugged before it executes.
//!
//! libvirt logs QEMU's command line in the guest's log. It contains the disk keys, wrapped with a key that is stored in a nearby
//! file, so anyone who takes the host's disk could open the volumes. Hot-plugged disks are not logged. A SATA disk cannot be
//! hot-plugged, nor can every libvirt do that with one that librbd encrypts, and the seed holds a place in the boot order. Such a disk
//! stays, and its key is overwritten in the log.

use super::SEED_SERIAL;

/// The boot order of the first CD drive, if the guest has one.
const SECOND_TO_BOOT: &str = "<boot order='2'/>";

/// A guest's XML, split into its encrypted disks and the rest.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SplitDomain {
    /// The XML to start the guest from.
    pub document: String,
    /// The elements of encrypted disks.
    pub encrypted: Vec<String>,
}

/// Returns whether librbd encrypts the disk of libvirt's `element`.
pub fn uses_librbd(element: &str) -> bool {
    element.contains(" engine='librbd'")
}

/// Splits `document`, which must come from libvirt, so that its text nodes contain no "<".
pub fn split(document: &str) -> SplitDomain {
    let (mut parted, mut rest) = (SplitDomain { document: String::new(), encrypted: Vec::new() }, document);
    let seed = format!("<serial>{SEED_SERIAL}</serial>");
    while let Some(begin) = rest.find("<disk ") {
        let end = rest[begin..].find("</disk>").map_or(rest.len(), |end| begin + end + "</disk>".len());
        let disk = &rest[begin..end];
        parted.document.push_str(&rest[..begin]);
        let stays = disk.contains("bus='sata'") || uses_librbd(disk) || disk.contains(&seed);
        if disk.contains("<encryption ") && !stays {
            parted.encrypted.push(disk.to_owned());
        } else {
            parted.document.push_str(disk);
        }
        rest = &rest[end..];
    }
    parted.document.push_str(rest);
    if !parted.encrypted.is_empty() && !parted.document.contains(SECOND_TO_BOOT) {
        // Unless some disk has a boot order, libvirt refuses to hot-plug a disk that has one.
        parted.document = parted.document.replacen(&seed, &format!("{seed}{SECOND_TO_BOOT}"), 1);
    }
    parted
}

#[cfg(test)]
mod tests;
