//! Checks that the device at a configured address is the configured card.
//!
//! PCI addresses shift when hardware is added or the firmware changes, and `driverctl` binds whatever has the address. An entry of the
//! setting can state the card's ID. Otherwise the device must be a GPU or an accelerator, and the same kind as when it was first usable.

use super::pci::{GpuProblem, PciBus};
use super::setting::OfferedGpu;
use crate::durable;
use crate::vm::GuestGpu;
use std::path::PathBuf;
use std::{fs, io};

/// The PCI classes of display controllers, co-processors and processing accelerators.
const GPU_CLASSES: [&str; 3] = ["0x03", "0x0b40", "0x12"];

/// A directory with a file for each entry of the setting, which holds the ID of its card.
#[derive(Debug, Clone)]
pub(super) struct KnownCards(pub(super) PathBuf);

impl KnownCards {
    /// Returns the card of an entry, if it is there and can be passed through, and records its ID.
    pub(super) fn identify(&self, bus: &PciBus, offer: &OfferedGpu) -> Result<GuestGpu, GpuProblem> {
        let file = self.0.join(format!("{}={}", offer.model, offer.address));
        let unrecorded = |error: io::Error| GpuProblem::Unrecorded(file.clone(), error.kind().to_string());
        let recorded = match fs::read_to_string(&file) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            id => Some(id.map_err(unrecorded)?),
        };
        // This precedes all other problems, whose advice would be to take the device from its driver.
        let found = bus.facts(offer.address).pci_id;
        match offer.pci_id.as_ref().or(recorded.as_ref()) {
            _ if found.is_empty() => return Err(GpuProblem::Missing),
            Some(expected) if *expected != found => {
                return Err(GpuProblem::OtherDevice { found, expected: expected.clone() });
            }
            None if !bus.has_class(offer.address, &GPU_CLASSES) => return Err(GpuProblem::NotGpu(found)),
            _ => {}
        }
        let gpu = bus.inspect(offer.address)?;
        if recorded.as_ref() != Some(&found) {
            fs::create_dir_all(&self.0)
                .and_then(|()| durable::replace(&file, found.as_bytes()))
                .map_err(unrecorded)?;
        }
        Ok(gpu)
    }
}
