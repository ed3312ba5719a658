//! Keeps the UEFI variables and the TPM of a guest from libvirt or Proxmox. Other hypervisors have formats of their own.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rempart_api::tpm::TPM_STATE;
use rempart_foreign_vm::FileReference;
use rempart_foreign_vm::firmware::{delete_platform_key, tpm_state, variable_store};

use super::Context;
use super::backup::Unpacked;
use super::disk::DiskData;
use super::instance::PlannedInstance;
use crate::commands::import::{identity, set_entry, tpm};
use crate::plumbing::failure::{Failure, Result};

/// Adds the state of the firmware to the planned resources, and prints what is kept and lost. Returns whether anything is kept.
pub(super) async fn keep(
    context: &Context<'_>,
    instance: &mut PlannedInstance,
    unpacked: &Unpacked,
) -> Result<bool> {
    let (guest, mut is_kept) = (&instance.guest, false);
    let mut body = &mut instance.body;
    if let Some(file) = guest.tpm_state.as_ref().filter(|_| instance.profile.is_windows()) {
        let volume = read(context, file, unpacked).await;
        match volume.as_ref().map(|volume| tpm_state(volume)) {
            Ok(Some(state)) if state.len() as u64 <= tpm::MAX_BYTES => {
                // The variables go with the TPM, because the secrets in it are sealed to them.
                (body, is_kept) = (&mut instance.volumes[0].body, true);
                set_entry(body, "extensions", TPM_STATE, &STANDARD.encode(state));
                context.print(&format!("- the TPM from {}", file.location))?;
            }
            Ok(_) => context
                .print(&format!("- without {}", tpm::lost(&format!("{} has no state", file.location))))?,
            Err(failure) => context.print(&format!("- without {}", tpm::lost(&failure.text)))?,
        }
    }
    let Some(file) = guest.uefi_variables.as_ref().filter(|_| guest.uefi) else { return Ok(is_kept) };
    let loss = match read(context, file, unpacked).await.map(variable_store) {
        Ok(mut store) => {
            if !instance.profile.is_windows() {
                delete_platform_key(&mut store);
            }
            identity::keep_variable_store(body, &store)
        }
        Err(failure) => Some(identity::lost_uefi_variables(&failure.text)),
    };
    context.print(&loss.as_ref().map_or(format!("- the UEFI variables from {}", file.location), |loss| {
        format!("- without {loss}")
    }))?;
    Ok(is_kept || loss.is_none())
}

/// Describes the state that is lost whatever the source's files contain.
pub(super) fn losses(instance: &PlannedInstance) -> Vec<String> {
    let guest = &instance.guest;
    let variables = (guest.uefi && guest.uefi_variables.is_none())
        .then_some("they are not in the format of OVMF's 4 MB build");
    let tpm = match (instance.profile.is_windows(), &guest.tpm_state) {
        (false, _) => Some("only the hardware profiles for Windows have one"),
        (true, None) => Some("its state cannot be read, so the guest gets a new one"),
        (true, Some(_)) => None,
    };
    variables
        .map(identity::lost_uefi_variables)
        .into_iter()
        .chain(tpm.filter(|_| guest.has_tpm).map(tpm::lost))
        .collect()
}

async fn read(context: &Context<'_>, file: &FileReference, unpacked: &Unpacked) -> Result<Vec<u8>> {
    let Some(backup) = &context.source.backup else {
        return DiskData::find(&context.source.files, file)?.read_state(context.session.screen).await;
    };
    let volume = backup.device(file).and_then(|(id, _)| unpacked.get(&id));
    let volume = volume.ok_or_else(|| Failure::usage(format!("{} is not in the backup", file.location)))?;
    std::fs::read(volume).map_err(|error| Failure::file("read", volume.path(), &error))
}
