//! The documents of a live migration: the disk-only snapshot that adds overlays, and a guest's definition on its target.

use super::disks::{Source, find_disk, source};
use super::{DefinitionError, SLOTS, print, target_name};
use crate::vm::GuestDisk;
use quick_xml::escape::escape;
use serde::Serialize;
use std::path::{Path, PathBuf};

#[derive(Serialize)]
#[serde(rename = "domainsnapshot")]
struct Snapshot<'a> {
    disks: SnapshotDisks<'a>,
}

#[derive(Serialize)]
struct SnapshotDisks<'a> {
    disk: Vec<SnapshotDisk<'a>>,
}

#[derive(Serialize)]
struct SnapshotDisk<'a> {
    #[serde(rename = "@name")]
    name: String,
    #[serde(rename = "@snapshot")]
    snapshot: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    source: Option<Source<'a>>,
}

/// Writes the snapshot that moves disks onto the files of `overlays`. `slots` are those of all the guest's disks.
pub fn write_overlays(
    overlays: &[GuestDisk],
    slots: impl Iterator<Item = u32>,
) -> Result<String, DefinitionError> {
    // The seed comes after the last slot.
    let disk = slots.chain([SLOTS]).map(|slot| {
        let source = overlays.iter().find(|disk| disk.slot == slot).map(source).transpose()?;
        Ok(SnapshotDisk {
            name: target_name(slot),
            snapshot: if source.is_some() { "external" } else { "no" },
            source,
        })
    });
    print(&Snapshot { disks: SnapshotDisks { disk: disk.collect::<Result<_, _>>()? } })
}

/// Returns libvirt's `document` with each path below a directory of `moves` replaced by the same path below its counterpart.
pub fn relocated(document: &str, moves: &[(PathBuf, PathBuf)]) -> String {
    let prefix = |directory: &Path| format!("{}/", escape(directory.to_string_lossy()));
    let mut moves: Vec<_> = moves.iter().map(|(from, to)| (prefix(from), prefix(to))).collect();
    // One directory may contain another.
    moves.sort_by_key(|(from, _)| std::cmp::Reverse(from.len()));
    // A path is a whole attribute value or text node.
    let relocate = |value: &str| {
        let moved = moves.iter().find_map(|(from, to)| Some(format!("{to}{}", value.strip_prefix(from)?)));
        moved.unwrap_or_else(|| value.to_owned())
    };
    document.split_inclusive(['\'', '>']).map(relocate).collect()
}

/// Returns libvirt's `document` with the source of a disk replaced, and without its backing chain, which libvirt reads from the file.
pub fn with_disk_source(document: &str, disk: &GuestDisk) -> Result<String, DefinitionError> {
    let find = || {
        let element = find_disk(document, disk.slot)?;
        let text = &document[element.clone()];
        Some(
            element.start + text.find("<source ")?
                ..element.start + text[..text.find("<target ")?].trim_end().len(),
        )
    };
    let old =
        find().ok_or_else(|| DefinitionError::Document(format!("volume {} has no source", disk.volume)))?;
    Ok(format!("{}{}{}", &document[..old.start], print(&source(disk)?)?, &document[old.end..]))
}

/// Returns libvirt's `document` without the base image of the volume whose file has this name.
pub fn without_base_image(document: &str, file_name: &str) -> String {
    const END: &str = "</backingStore>";
    let cut = || {
        let volume = document.find(&format!("/{file_name}'"))?;
        let disk_end = volume + document[volume..].find("</disk>")?;
        let begin = volume + document[volume..disk_end].find("<backingStore type")?;
        let end = begin + document[begin..disk_end].find(END)? + END.len();
        Some(format!("{}<backingStore/>{}", &document[..begin], &document[end..]))
    };
    cut().unwrap_or_else(|| document.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_relocated_once_by_their_longest_prefix() {
        let moves = [("/a", "/a/b&c"), ("/a/images", "/a")].map(|(from, to)| (from.into(), to.into()));
        let document =
            "<source file='/a/v'/><source file='/a/images/i'/><nvram>/a/n</nvram><log file='/ab/a/l'/>";
        assert_eq!(
            relocated(document, &moves),
            "<source file='/a/b&amp;c/v'/><source file='/a/i'/><nvram>/a/b&amp;c/n</nvram><log file='/ab/a/l'/>"
        );
    }

    #[test]
    fn only_the_named_volume_loses_its_base_image() {
        let disk = |name: &str, base: &str| {
            format!(
                "<disk><source file='/{name}.overlay'/><backingStore type='file'><source file='/{name}'/>{base}</backingStore></disk>"
            )
        };
        let image = "<backingStore type='file'><source file='/i'/><backingStore/></backingStore>";
        let document = [disk("a", "<backingStore/>"), disk("b", image), disk("c", image)].concat();
        assert_eq!(without_base_image(&document, "a"), document);
        assert_eq!(without_base_image(&document, "b"), document.replacen(image, "<backingStore/>", 1));
    }
}
