//! Exports the identity of guests: instance-id, firmware, UEFI variables and the addresses of NICs.
//!
//! Invariant: the instance-id and the UEFI variables in an export belong to its disks. If the disks are those of an earlier run, so is
//! the identity.

use std::io::Read as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flate2::read::GzDecoder;
use rempart_api::portability::GuestIdentity;
use rempart_api::{ResourceView, Urn};

use super::Exporter;
use super::manifest::Nic;
use crate::plumbing::failure::Result;
use crate::plumbing::kinds::full_name;

/// Upper bound of a UEFI variable store.
const MAX_STORE_BYTES: u64 = 4 << 20;

impl Exporter<'_> {
    /// Reads the identity of an instance. Returns none, and lists the reason, if the server refuses.
    pub(super) async fn read_identity(&mut self, instance: &Urn) -> Result<Option<GuestIdentity>> {
        let why = match self.session.client.guest_identity(instance).await {
            Ok(identity) => return Ok(Some(identity)),
            Err(error) if error.status() == Some(403) => {
                "reading them requires permission to restart the instance"
            }
            Err(error) => return Err(self.session.failure("read the identity of", instance, &error)),
        };
        self.manifest
            .record_missing(format!("instance-id and UEFI variables of {}", full_name(instance)), why);
        Ok(None)
    }

    /// Writes the UEFI variables. Returns the instance-id and their file.
    pub(super) fn write_identity(
        &mut self,
        instance: &Urn,
        identity: Option<GuestIdentity>,
        volume_with_tpm: Option<&Urn>,
        has_new_disks: bool,
    ) -> Result<(Option<String>, Option<String>)> {
        let earlier =
            self.previous.as_ref().and_then(|before| before.instance(instance.workspace(), instance.name()));
        let earlier = earlier.filter(|_| !has_new_disks);
        let earlier_id = earlier.and_then(|earlier| earlier.instance_id.clone());
        let earlier_file = earlier.and_then(|earlier| earlier.uefi_variables.clone());
        // The variables that came with a TPM are from the same snapshot as the disk.
        let boot = volume_with_tpm.and_then(|volume| self.manifest.disk(volume.workspace(), volume.name()));
        let of_tpm = boot.and_then(|disk| disk.tpm.as_ref()?.uefi_variables.clone());
        let written = of_tpm.or(earlier_file).filter(|file| self.directory.join(file).exists());
        let Some(identity) = identity else { return Ok((earlier_id, written)) };
        let instance_id = earlier_id.or(Some(identity.instance_id));
        if written.is_some() {
            return Ok((instance_id, written));
        }
        if let Some(why) = identity.uefi_variables_error {
            self.manifest.record_missing(format!("UEFI variables of {}", full_name(instance)), why);
        }
        let Some(encoded) = identity.uefi_variables else { return Ok((instance_id, None)) };
        let file = format!("{}/machines/{}.nvram", instance.workspace(), instance.name());
        Ok((instance_id, self.write_uefi_variables(instance, file, &encoded)?))
    }

    /// Writes an encoded variable store to `file`, and returns that. If it is damaged, lists it as missing instead.
    pub(super) fn write_uefi_variables(
        &mut self,
        of: &Urn,
        file: String,
        encoded: &str,
    ) -> Result<Option<String>> {
        let (compressed, mut store) = (STANDARD.decode(encoded).unwrap_or_default(), Vec::new());
        if let Err(error) = GzDecoder::new(&compressed[..]).take(MAX_STORE_BYTES).read_to_end(&mut store) {
            self.manifest.record_missing(format!("UEFI variables of {}", full_name(of)), error.to_string());
            return Ok(None);
        }
        self.write(&file, store)?;
        Ok(Some(file))
    }

    /// Records the addresses of a NIC.
    pub(super) fn record_nic(&mut self, nic: &Urn, view: &ResourceView) {
        let Some(status) = &view.status else { return };
        let Some(mac_address) = status["macAddress"].as_str() else { return };
        self.manifest.nics.add(Nic {
            workspace: nic.workspace().to_owned(),
            name: nic.name().to_owned(),
            mac_address: mac_address.to_owned(),
            addresses: serde_json::from_value(status["addresses"].clone()).unwrap_or_default(),
        });
    }
}
