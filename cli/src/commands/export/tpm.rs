//! Exports the TPM of a boot volume, from the same snapshot as its disk.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rempart_api::Urn;
use sha2::{Digest as _, Sha256};

use super::manifest::{Disk, Manifest, TpmFiles};
use super::{Exporter, Resources};
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::kinds::full_name;

pub(super) fn has_tpm(volume: &Urn, resources: &Resources<'_>) -> bool {
    resources.get(volume).and_then(|view| view.status.as_ref()).is_some_and(|status| status["tpm"] == true)
}

impl Exporter<'_> {
    /// Writes the state of a volume's TPM, if it has one. A lost state is listed as missing, so that the disk is still exported.
    pub(super) async fn export_tpm(
        &mut self,
        snapshot: &Urn,
        volume: &Urn,
        resources: &Resources<'_>,
    ) -> Result<Option<TpmFiles>> {
        if !has_tpm(volume, resources) {
            return Ok(None);
        }
        let tpm = match self.session.client.tpm_state(snapshot, volume.name()).await {
            Ok(tpm) => tpm,
            Err(error) if matches!(error.status(), Some(404 | 409)) => {
                self.record_missing_tpm(volume, "its host has no intact copy in the export's snapshot");
                return Ok(None);
            }
            Err(error) => return Err(self.session.failure("download the TPM state of", volume, &error)),
        };
        let content = STANDARD.decode(&tpm.state).map_err(|_| {
            Failure::failed(format!("the server sent an invalid TPM state for {}", full_name(volume)))
        })?;
        let file = |extension: &str| format!("{}/disks/{}.{extension}", volume.workspace(), volume.name());
        self.write(&file("tpm"), content)?;
        let variables =
            tpm.uefi_variables.map(|encoded| self.write_uefi_variables(volume, file("nvram"), &encoded));
        Ok(Some(TpmFiles { state: file("tpm"), uefi_variables: variables.transpose()?.flatten() }))
    }

    /// Returns whether the TPM of a disk from an earlier run needs no new attempt.
    pub(super) fn has_intact_tpm(&self, disk: &Disk, earlier: &Manifest) -> bool {
        let is_intact = |file: &String| {
            let digest =
                std::fs::read(self.directory.join(file)).map(|content| hex::encode(Sha256::digest(content)));
            digest.is_ok_and(|digest| earlier.files.get(file) == Some(&digest))
        };
        !disk.lacks_tpm
            && disk.tpm.iter().all(|tpm| tpm.uefi_variables.iter().chain([&tpm.state]).all(is_intact))
    }

    pub(super) fn record_missing_tpm(&mut self, volume: &Urn, why: &str) {
        self.manifest.record_missing(format!("TPM state of {}", full_name(volume)), why);
    }
}
