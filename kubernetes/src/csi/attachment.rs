//! The description of an attached volume that the controller service sends to the node service.
//!
//! Kubernetes stores it in the `VolumeAttachment`, so its keys and values are a stored format.

use std::collections::HashMap;

use tonic::Status;

const SERIAL: &str = "serial";
const ORIGIN: &str = "origin";

/// An attached volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Disk {
    /// The serial number that the guest sees.
    pub(super) serial: String,
    pub(super) origin: Origin,
}

/// The origin of a volume's contents, which determines how a node proves the volume blank before formatting it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    /// The driver created it empty, for a file system.
    Empty,
    /// The same, but it is encrypted. In Ceph, the parts that were never written then read as random bytes.
    EmptyEncrypted,
    /// Anything else, such as a copy, a raw block volume, or a volume that a user created.
    Unknown,
}

impl Origin {
    const fn name(self) -> &'static str {
        match self {
            Origin::Empty => "empty",
            Origin::EmptyEncrypted => "empty-encrypted",
            Origin::Unknown => "unknown",
        }
    }
}

impl Disk {
    pub(super) fn to_context(&self) -> HashMap<String, String> {
        [(SERIAL, self.serial.as_str()), (ORIGIN, self.origin.name())]
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .into()
    }

    pub(super) fn from_context(context: &HashMap<String, String>) -> Result<Disk, Status> {
        let serial = context.get(SERIAL).filter(|serial| !serial.is_empty());
        let serial =
            serial.ok_or_else(|| Status::invalid_argument("The publish context has no serial number."))?;
        let is_named = |origin: &Origin| context.get(ORIGIN).is_some_and(|name| name == origin.name());
        let origin = [Origin::Empty, Origin::EmptyEncrypted].into_iter().find(is_named);
        Ok(Disk { serial: serial.clone(), origin: origin.unwrap_or(Origin::Unknown) })
    }
}
