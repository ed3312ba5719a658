//! Finds the files that a definition or a VMDK descriptor names.
//!
//! Invariant: such a name leads only to a regular, visible file inside the source's directory or archive, even through a symbolic link.
//! Otherwise an appliance could have a private key or a host's disk uploaded as its volume. Only a libvirt domain, which describes
//! the user's own server, and the option `--disk` may name any path.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::commands::image::Segment;
use crate::plumbing::failure::{Failure, Result};

/// The files that a source may name.
#[derive(Debug, Clone)]
pub(super) enum FileSet {
    /// The files in a directory and below it.
    Directory(PathBuf),
    /// The members of an archive whose names have this prefix.
    Archive(Arc<BTreeMap<String, Segment>>, String),
    /// All files and block devices. A relative path starts at this directory, or else at the current one.
    Anywhere(PathBuf),
}

impl FileSet {
    /// Returns the file of this name; `None` if there is none that may be opened.
    pub(super) fn find(&self, name: &str) -> Result<Option<Segment>> {
        let open = |path: &Path| Segment::whole(path).map_err(|error| Failure::file("read", path, &error));
        let name = if matches!(self, Self::Anywhere(_)) { name } else { name.trim_start_matches("./") };
        match self {
            _ if name.is_empty() => Ok(None),
            Self::Anywhere(directory) => [directory.join(name), name.into()]
                .iter()
                .find(|path| path.exists())
                .map(|path| open(path))
                .transpose(),
            Self::Archive(members, prefix) => Ok(members.get(&format!("{prefix}{name}")).cloned()),
            Self::Directory(_) if name.split('/').any(|part| part.is_empty() || part.starts_with('.')) => {
                Ok(None)
            }
            Self::Directory(directory) => {
                let Ok(real) = directory.join(name).canonicalize() else { return Ok(None) };
                let root =
                    directory.canonicalize().map_err(|error| Failure::file("read", directory, &error))?;
                let is_visible =
                    |inside: &Path| inside.iter().all(|part| !part.as_encoded_bytes().starts_with(b"."));
                if !real.strip_prefix(root).is_ok_and(is_visible) || !real.is_file() {
                    return Err(Failure::usage(format!(
                        "{name} is not a regular file inside {}",
                        directory.display()
                    )));
                }
                open(&real).map(Some)
            }
        }
    }

    /// Returns the files in the directory of the one that [`Self::find`] has found by this name.
    pub(super) fn beside(&self, name: &str) -> FileSet {
        let parent = name.rfind('/').map_or("", |end| &name[..=end]);
        match self {
            Self::Archive(members, prefix) => {
                Self::Archive(members.clone(), format!("{prefix}{}", parent.trim_start_matches("./")))
            }
            // A link to a directory elsewhere must not become the new root, even if the file in it leads back.
            Self::Directory(directory) | Self::Anywhere(directory) => {
                let found =
                    self.find(name).ok().flatten().and_then(|file| Some(file.path.parent()?.to_owned()));
                Self::Directory(found.unwrap_or_else(|| directory.clone()))
            }
        }
    }

    /// Returns the place in messages.
    pub(super) fn describe(&self) -> String {
        match self {
            Self::Archive(..) => "the archive".to_owned(),
            Self::Directory(directory) | Self::Anywhere(directory) if directory == Path::new(".") => {
                "the current directory".to_owned()
            }
            Self::Directory(directory) | Self::Anywhere(directory) => directory.display().to_string(),
        }
    }
}
