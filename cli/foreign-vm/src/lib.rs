//! Parses what other hypervisors write about their virtual machines (`docs/design/import-and-export.md`).
//!
//! Invariants: all input is untrusted, so no parser panics, and its cost is linear in its input; a value that cannot be understood is
//! refused or listed, never replaced by a guess.
//!
//! Deliberately absent: access to files. The caller decides which of the named files may be opened.

pub mod firmware;
mod guest;
mod libvirt;
mod ovf;
mod proxmox;
pub mod vma;
pub mod vmdk;
mod vmx;
pub mod vsphere;
pub mod xml;

#[cfg(test)]
mod tests;

use encoding_rs::Encoding;
pub use guest::{Bus, Disk, DiskFormat, FileReference, Guest, Nic};

/// Maximum size of a definition, or of the descriptor of a disk.
pub const MAX_TEXT_BYTES: u64 = 4 << 20;
/// Maximum number of guests in an appliance.
pub const MAX_GUESTS: usize = 100;
/// Maximum number of disks of a guest, and of its NICs.
pub const MAX_DEVICES: usize = 256;
/// Maximum size of a disk.
pub const MAX_DISK_BYTES: u64 = 64 << 40;

/// The result of a parser. An error completes the sentence "FILE cannot be imported: ".
pub type Result<T> = std::result::Result<T, String>;

/// The formats of definitions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DefinitionFormat {
    /// An OVF descriptor.
    Ovf,
    /// The configuration file of a VMware guest.
    Vmx,
    /// The configuration of a Proxmox guest.
    Proxmox,
    /// The XML of a libvirt domain.
    Libvirt,
    /// The configurations that a vCenter or ESXi server reports.
    Vsphere,
}

/// The content of a definition.
#[derive(Debug, Clone, PartialEq)]
pub struct Definition {
    /// The file format.
    pub format: DefinitionFormat,
    /// The guests; there is at least one.
    pub guests: Vec<Guest>,
    /// The deployment options of an appliance, with the chosen one first.
    pub options: Vec<String>,
}

/// Parses a definition in any format. `option` chooses a deployment option other than the default one.
pub fn parse(text: &str, option: Option<&str>) -> Result<Definition> {
    let single = |format, guest| Definition { format, guests: vec![guest], options: Vec::new() };
    let mut definition = if text.trim_start().starts_with('<') {
        match xml::Element::parse(text)? {
            root if root.name == "Envelope" => ovf::parse(root, option)?,
            root => single(DefinitionFormat::Libvirt, libvirt::parse(&root)?),
        }
    } else if let Some(settings) = vmx::Settings::parse(text) {
        single(DefinitionFormat::Vmx, vmx::parse(&settings)?)
    } else if vmdk::is_descriptor(text.as_bytes()) {
        return Err("it describes only a disk; use the .vmx file beside it".to_owned());
    } else {
        single(DefinitionFormat::Proxmox, proxmox::parse(text)?)
    };
    if option.is_some() && definition.options.is_empty() {
        return Err("it has no deployment options".to_owned());
    }
    definition.guests.iter_mut().try_for_each(Guest::finish)?;
    Ok(definition)
}

/// Decodes a text by its byte order mark, or else in the encoding that its first lines declare, or else as UTF-8. VMware's desktop
/// products write in the code page of their host. Returns `None` for binary data.
pub fn decode_as_declared(bytes: &[u8]) -> Option<String> {
    let beginning = String::from_utf8_lossy(&bytes[..bytes.len().min(512)]).to_lowercase();
    let label = beginning.split_once("encoding").and_then(|(_, rest)| rest.split(['"', '\'']).nth(1));
    let declared = label.and_then(|label| Encoding::for_label(label.as_bytes()));
    // A label that is readable as ASCII cannot be in UTF-16, whatever it says.
    let (text, ..) = declared.map_or(encoding_rs::UTF_8, Encoding::output_encoding).decode(bytes);
    (!text.contains('\0')).then(|| text.into_owned())
}
