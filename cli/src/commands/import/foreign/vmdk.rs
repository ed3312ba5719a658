//! Opens a VMDK disk with its extents and the snapshots below it.
//!
//! Invariant: QEMU never follows a name in the user's files. Each name is resolved here, in the directory of the disk, and QEMU gets
//! new descriptors in a temporary directory, whose extents are links to the resolved files.

use std::path::Path;

use rempart_foreign_vm::MAX_TEXT_BYTES;
use rempart_foreign_vm::vmdk::{self, Descriptor, MAX_EXTENTS, MAX_SNAPSHOTS};
use serde_json::Value;

use super::files::FileSet;
use crate::commands::image::{QemuImage, Segment, qemu_options, temporary_directory, truncated};
use crate::plumbing::failure::{Failure, Result};

fn read(file: &Segment, offset: u64, length: u64) -> Result<Vec<u8>> {
    file.read(offset, length).map_err(|error| Failure::file("read", &file.path, &error))
}

fn refused(name: &str, why: impl std::fmt::Display) -> Failure {
    Failure::usage(format!("cannot read {name}: {why}"))
}

/// Returns whether a file is a descriptor or a sparse VMDK.
pub(super) fn is_vmdk(file: &Segment) -> Result<bool> {
    let beginning = read(file, 0, 512)?;
    Ok(vmdk::is_descriptor(&beginning) || vmdk::embedded_descriptor(&beginning) != Ok(None))
}

/// The layers of a disk that have been opened so far.
struct Chain<'a> {
    siblings: &'a FileSet,
    scratch: &'a Path,
    /// The number of extents, which names the next file in `scratch`.
    extents: usize,
    parts: Vec<(Value, Segment)>,
}

/// Returns the disk whose newest layer is `top`.
pub(super) fn open(name: &str, top: &Segment, siblings: &FileSet) -> Result<QemuImage> {
    let scratch = temporary_directory()?;
    let mut chain = Chain { siblings, scratch: scratch.path(), extents: 0, parts: Vec::new() };
    let (mut descriptor, options) = chain.layer(name, top)?;
    let mut layers = vec![options];
    while let Some((hint, wanted_id)) = descriptor.parent {
        if layers.len() > MAX_SNAPSHOTS {
            return Err(refused(name, format!("it has more than {MAX_SNAPSHOTS} snapshots")));
        }
        // The hint may be a path on the old server. The content id shows whether a file of the same name is the right one.
        let parent = hint.rsplit(['/', '\\']).next().unwrap_or_default();
        let missing = || {
            refused(name, format!("it is a snapshot of {parent}, which is not in {}", siblings.describe()))
        };
        let options;
        (descriptor, options) = chain.layer(parent, &siblings.find(parent)?.ok_or_else(missing)?)?;
        if descriptor.content_id != wanted_id {
            return Err(refused(
                name,
                format!("{parent} is not the disk that it is a snapshot of, or has changed since"),
            ));
        }
        layers.push(options);
    }
    let stack = |backing, mut layer: Value| {
        layer["backing"] = backing;
        layer
    };
    let (options, parts) = (layers.into_iter().rev().fold(Value::Null, stack), chain.parts);
    Ok(QemuImage { name: name.to_owned(), options, parts, scratch: Some(scratch) })
}

impl Chain<'_> {
    /// Returns the descriptor of a layer, and QEMU's options for it.
    fn layer(&mut self, name: &str, file: &Segment) -> Result<(Descriptor, Value)> {
        let embedded = vmdk::embedded_descriptor(&read(file, 0, 512)?).map_err(|why| refused(name, why))?;
        let (offset, length) = embedded.unwrap_or((0, MAX_TEXT_BYTES));
        let text = read(file, offset, length)?;
        if embedded.is_none() && (!vmdk::is_descriptor(&text) || file.size_bytes > MAX_TEXT_BYTES) {
            return Err(refused(name, "it is not a VMDK descriptor"));
        }
        let mut descriptor = Descriptor::parse(&text).map_err(|why| refused(name, why))?;
        if embedded.is_some() {
            // The file is its own only extent, whatever name its descriptor still has for it.
            let options = qemu_options("vmdk", file)?;
            self.parts.push((options.clone(), file.clone()));
            return Ok((descriptor, options));
        }
        let first = self.extents;
        if descriptor.extents.is_empty() || first + descriptor.extents.len() > MAX_EXTENTS {
            return Err(refused(
                name,
                format!("it must have 1 to {MAX_EXTENTS} extents, with those of its snapshots"),
            ));
        }
        for extent in &mut descriptor.extents {
            let found = if extent.file.contains('/') { None } else { self.siblings.find(&extent.file)? };
            let missing = || {
                refused(name, format!("its extent {} is not in {}", extent.file, self.siblings.describe()))
            };
            let data = found.ok_or_else(missing)?;
            let link = format!("{}.extent", self.extents);
            std::os::unix::fs::symlink(&data.path, self.scratch.join(&link))
                .map_err(|error| Failure::file("write to", self.scratch, &error))?;
            let absent = data.missing_bytes().map_err(|error| Failure::file("read", &data.path, &error))?;
            let needed = extent.flat_offset.map_or(0, |offset| offset.saturating_add(extent.size_bytes));
            if let missing @ 1.. = absent.max(needed.saturating_sub(data.size_bytes)) {
                return Err(truncated(&extent.file, missing));
            }
            match &mut extent.flat_offset {
                Some(offset) => *offset += data.offset,
                None if data.offset > 0 => {
                    return Err(
                        refused(name, "it has sparse extents in an archive").next("Extract the archive")
                    );
                }
                None => {
                    vmdk::embedded_descriptor(&read(&data, 0, 512)?)
                        .map_err(|why| refused(&extent.file, why))?;
                    let alone = Descriptor { content_id: 0, parent: None, extents: vec![extent.clone()] };
                    let options =
                        self.write(&format!("{}.part", self.extents), &alone.rewritten(|_| link.clone()))?;
                    self.parts.push((options, data));
                }
            }
            self.extents += 1;
        }
        let options = self.write(
            &format!("{first}.layer"),
            &descriptor.rewritten(|position| format!("{}.extent", first + position)),
        )?;
        Ok((descriptor, options))
    }

    /// Writes a descriptor, and returns QEMU's options for it.
    fn write(&self, name: &str, text: &str) -> Result<Value> {
        let path = self.scratch.join(name);
        let file = std::fs::write(&path, text).and_then(|()| Segment::whole(&path));
        qemu_options("vmdk", &file.map_err(|error| Failure::file("write", &path, &error))?)
    }
}
