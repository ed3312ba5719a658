//! Imports the TPM of a Windows guest: from an export, or from libvirt's directory.

use std::io::Read as _;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rempart_api::Kind;
use rempart_api::hardware::{HardwareProfile, PROFILE};
use rempart_api::tpm::{NEW, TPM_STATE};
use serde_json::{Value, json};

use super::foreign::{self, ForeignVm};
use super::xml::Element;
use super::{domain, identity, preflight, set_entry};
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::session::Session;

/// More than any state file has. The server checks the exact limit.
const MAX_BYTES: u64 = 256 << 10;

/// Describes the loss of a TPM.
pub(super) fn lost(why: &str) -> String {
    format!("its TPM ({why}): BitLocker asks for its recovery key")
}

/// Adds a TPM state, and the UEFI variables that go with it, to the body of a new volume. Returns the loss if that is impossible.
pub(super) async fn keep(
    session: &Session<'_>,
    volume: &mut Value,
    state: &Path,
    uefi_variables: Option<&Path>,
) -> Result<Option<String>> {
    let probe = json!({ "extensions": { TPM_STATE: NEW }, "spec": { "sizeGB": 1, "skuRef": { "resource": "skus/any" } } });
    if !preflight::accepts_extensions(session, &session.urn(Kind::BlockStorage, "import-probe")?, probe)
        .await?
    {
        return Ok(Some(lost("the cloud is below cluster version 6")));
    }
    let mut file = Vec::new();
    let read = std::fs::File::open(state).and_then(|opened| opened.take(MAX_BYTES).read_to_end(&mut file));
    read.map_err(|error| Failure::file("read", state, &error))?;
    set_entry(volume, "extensions", TPM_STATE, &STANDARD.encode(file));
    uefi_variables.map_or(Ok(None), |path| identity::keep_uefi_variables(volume, path, true))
}

/// A libvirt domain that runs Windows with a TPM 2.0.
#[derive(Debug, PartialEq)]
pub(super) struct WindowsDomain {
    /// The path at which libvirt keeps the state.
    state: PathBuf,
    nvram: Option<PathBuf>,
}

impl WindowsDomain {
    /// Recognises Windows by its Hyper-V enlightenments. Linux domains often have a TPM too, but must not get the hardware for Windows.
    pub(super) fn of(domain: &Element) -> Option<Self> {
        let tpm =
            domain.child("devices")?.child("tpm").filter(|_| !domain.descendants("hyperv").is_empty())?;
        if tpm.of_child("backend", "type") != "emulator" || tpm.of_child("backend", "version") == "1.2" {
            return None;
        }
        let uuid = domain.text_of("uuid").parse::<uuid::Uuid>().unwrap_or_default();
        let state = format!("/var/lib/libvirt/swtpm/{uuid}/tpm2/tpm2-00.permall").into();
        Some(Self { state, nvram: domain.child("os").and_then(domain::nvram_path) })
    }

    /// Adds the TPM to the boot `volume`, and its hardware profile to the `instance`. Returns the line for the plan, or `None` if the
    /// state is not at hand or the server is too old. The guest is then imported like any other.
    pub(super) async fn keep(
        self,
        session: &Session<'_>,
        definition: &Path,
        vm: &mut ForeignVm,
        (volume, instance): (&mut Value, &mut Value),
    ) -> Result<Option<String>> {
        let Ok(state) = foreign::find(&self.state, definition) else {
            let (path, beside) = (self.state.display(), definition.display());
            vm.dropped.push(format!(
                "the hardware for Windows; to keep it and the TPM, copy {path} next to {beside}"
            ));
            return Ok(None);
        };
        let nvram = self.nvram.and_then(|path| foreign::find(&path, definition).ok());
        let loss = keep(session, volume, &state, nvram.as_deref()).await?;
        if volume["extensions"][TPM_STATE].is_null() {
            return Ok(None);
        }
        let is_virtio = vm.disks.first().is_some_and(|disk| disk.other_bus.is_none());
        let profile = HardwareProfile::new(true, !is_virtio).name();
        set_entry(instance, "extensions", PROFILE, profile);
        let mut kept: Vec<String> =
            [foreign::TPM, foreign::SECURE_BOOT, domain::HYPERV].map(str::to_owned).into();
        kept.extend(nvram.is_some().then(domain::lost_secure_variables));
        kept.extend(vm.disks.first().and_then(|disk| disk.other_bus.clone()));
        vm.dropped
            .retain(|loss| !kept.contains(loss) && (is_virtio || !loss.starts_with(foreign::NIC_MODEL)));
        vm.dropped.extend(loss);
        Ok(Some(format!("- the hardware profile {profile}, with the TPM from {}", state.display())))
    }
}
