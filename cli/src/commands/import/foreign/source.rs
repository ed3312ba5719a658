//! Opens the file that a user imports: a definition, an OVA archive or a VMA backup.

use std::path::{Path, PathBuf};

use rempart_api::ResourceView;
use rempart_api::hardware::HardwareProfile;
use rempart_foreign_vm::{Definition, DefinitionFormat, Guest, MAX_TEXT_BYTES};
use sha2::{Digest as _, Sha256};

use super::backup::Backup;
use super::files::FileSet;
use super::hardware;
use super::vsphere::Inventory;
use crate::commands::image::{ApplianceManifest, Content, Segment, archive_members, has_extension};
use crate::commands::import::SOURCE_ANNOTATION;
use crate::commands::import::volume::mark_of;
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::input;
use crate::plumbing::untrusted::sanitise;

/// The extensions of the files that people get from others.
const UNTRUSTED_EXTENSIONS: [&str; 10] =
    ["ovf", "ova", "tar", "vmx", "vmdk", "conf", "vma", "zst", "gz", "lzo"];

/// A parsed definition, and the place of its disks.
pub(super) struct Source {
    pub(super) path: PathBuf,
    pub(super) definition: Definition,
    /// The digest of the definition, if that is a file.
    pub(super) mark: String,
    pub(super) files: FileSet,
    pub(super) manifest: ApplianceManifest,
    pub(super) backup: Option<Backup>,
    pub(super) server: Option<Inventory>,
}

/// Returns the failure for a source that cannot be imported.
pub(super) fn refused(path: &Path, why: &str) -> Failure {
    Failure::usage(format!("{} cannot be imported: {}", input::display_name(path), sanitise(why)))
}

impl Source {
    pub(super) async fn open(path: &Path, option: Option<&str>) -> Result<Source> {
        let directory = path.parent().filter(|parent| parent != &Path::new("")).unwrap_or(Path::new("."));
        let (mut files, mut backup) = (FileSet::Directory(directory.to_owned()), None);
        // A pipe can be read only once, so it must have a definition.
        let file =
            path.is_file().then(|| Segment::whole(path).and_then(|file| Content::of(&file))).transpose();
        let bytes = match file.map_err(|error| Failure::file("read", path, &error))? {
            None => input::bytes(path, MAX_TEXT_BYTES).await?,
            Some(content)
                if content == Content::Appliance
                    || has_extension(path, "ova") && content == Content::Unknown =>
            {
                let descriptor;
                (descriptor, files) = open_appliance(path)?;
                descriptor
            }
            Some(content) => match (Backup::open(path, &content)?, content) {
                (Some(found), _) => backup.insert(found).config().into(),
                (None, Content::Compressed(_)) => {
                    return Err(refused(path, "it is compressed, but is not a VMA backup")
                        .next("Decompress it first"));
                }
                (None, Content::Other(description, next)) if !has_extension(path, "vmdk") => {
                    return Err(refused(path, &format!("it is {description}")).next(next));
                }
                (None, Content::Unknown | Content::Other(..)) => input::bytes(path, MAX_TEXT_BYTES).await?,
                (None, _) => {
                    return Err(refused(path, "it is a disk, not the definition of a guest")
                        .next("Use the .ovf, .vmx or .conf file beside it, or create an image with rempart image upload"));
                }
            },
        };
        let definition = parse(&bytes, option).map_err(|why| refused(path, &why))?;
        if definition.format == DefinitionFormat::Libvirt {
            // A domain names its disks by absolute paths, so nobody may pass one off as an appliance.
            let is_disguised = UNTRUSTED_EXTENSIONS.iter().any(|extension| has_extension(path, extension));
            if is_disguised || backup.is_some() || matches!(files, FileSet::Archive(..)) {
                return Err(refused(
                    path,
                    "it has a libvirt domain, which may name any of your files as a disk",
                )
                .next("If you trust it, import it as a file that ends in .xml"));
            }
            files = FileSet::Anywhere(directory.to_owned());
        }
        Ok(Source {
            path: path.to_owned(),
            definition,
            mark: mark_of(&hex::encode(Sha256::digest(&bytes))),
            manifest: read_manifest(path, &files)?,
            files,
            backup,
            server: None,
        })
    }

    /// Returns the mark of the resources that an import creates for a guest.
    pub(super) fn mark_of(&self, guest: &Guest) -> String {
        if guest.id.is_empty() { self.mark.clone() } else { mark_of(&hex::encode(Sha256::digest(&guest.id))) }
    }

    /// Returns whether an import has created `instance` from this guest.
    pub(super) fn is_origin_of(&self, guest: &Guest, instance: &ResourceView) -> bool {
        instance.annotations.as_ref().and_then(|all| all.get(SOURCE_ANNOTATION)) == Some(&self.mark_of(guest))
    }

    /// Returns the line of the plan that names the deployment option, if the source has any.
    pub(super) fn describe_option(&self) -> Option<String> {
        let (chosen, others) = self.definition.options.split_first()?;
        let others = if others.is_empty() {
            String::new()
        } else {
            format!("; --deployment-option also accepts {}", others.join(", "))
        };
        Some(sanitise(&format!("The deployment option is {chosen}{others}.")))
    }
}

fn parse(bytes: &[u8], option: Option<&str>) -> rempart_foreign_vm::Result<Definition> {
    let text = rempart_foreign_vm::decode_as_declared(bytes);
    rempart_foreign_vm::parse(&text.ok_or("it is not a text file")?, option)
}

/// Reads the manifest in an archive, or the one that has the name of the descriptor `path`.
fn read_manifest(path: &Path, files: &FileSet) -> Result<ApplianceManifest> {
    let file = match files {
        FileSet::Archive(members, _) => {
            members.iter().find(|(name, _)| has_extension(name, "mf")).map(|(_, file)| file.clone())
        }
        _ if has_extension(path, "ovf") => {
            files.find(&format!("{}.mf", path.file_stem().unwrap_or_default().to_string_lossy()))?
        }
        _ => None,
    };
    match file {
        Some(file) => ApplianceManifest::read(&file, |name| files.find(name).ok().flatten()),
        None => Ok(ApplianceManifest::default()),
    }
}

/// Returns the descriptor of an OVA, and its other files.
fn open_appliance(path: &Path) -> Result<(Vec<u8>, FileSet)> {
    let members = archive_members(path).map_err(|error| {
        refused(path, &format!("it is not a valid tar archive: {error}")).next("Copy or download it again")
    })?;
    let Some((name, descriptor)) = members.iter().find(|(name, _)| has_extension(name, "ovf")).cloned()
    else {
        return Err(refused(path, "it is an archive without an .ovf file")
            .next("Extract it, and import the definition of the guest"));
    };
    if descriptor.size_bytes > MAX_TEXT_BYTES {
        return Err(refused(path, &format!("its descriptor is larger than {} MiB", MAX_TEXT_BYTES >> 20)));
    }
    let bytes = descriptor.read(0, MAX_TEXT_BYTES).map_err(|error| Failure::file("read", path, &error))?;
    Ok((
        bytes,
        FileSet::Archive(std::sync::Arc::new(members.into_iter().collect()), String::new()).beside(&name),
    ))
}

/// Returns warnings for an OVA whose disk becomes an image with this firmware; none for any other file.
pub(crate) fn appliance_notes(path: &Path, uefi: bool) -> Vec<String> {
    let definition = open_appliance(path).ok().and_then(|(bytes, _)| parse(&bytes, None).ok());
    let Some(guest) = definition.and_then(|definition| definition.guests.into_iter().next()) else {
        return Vec::new();
    };
    let mut notes = vec![format!(
        "An image has only the disk, not the appliance's {} CPUs, {} GB of memory or NICs; use rempart import to keep those.",
        guest.vcpus,
        hardware::memory_gb(&guest)
    )];
    if guest.uefi != uefi {
        let boot = if guest.uefi { "uefi" } else { "bios" };
        notes.push(format!("warning: the appliance boots with {}; add --boot {boot}", boot.to_uppercase()));
    }
    notes.extend(
        hardware::losses(&guest, HardwareProfile::default())
            .iter()
            .map(|loss| format!("- without {}", sanitise(loss))),
    );
    notes
}
