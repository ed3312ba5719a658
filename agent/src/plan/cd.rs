//! Plans the download of an instance's CDs, and their change in a running guest.
//!
//! Invariant: a download holds no claim on the instance, so the guest can be stopped or deleted meanwhile.

use super::{Action, Claim, ObjectPlan, PlanInput};
use crate::disk::image::ImageState;
use crate::ledger::InstanceRecord;
use crate::vm::{AttachedDevices, Guest};

/// Plans the next step that brings a CD into the image cache; `None` once all are there.
pub(super) fn fetch(
    input: PlanInput<'_>,
    record: &InstanceRecord,
    attached: Option<&AttachedDevices>,
) -> Option<ObjectPlan> {
    record.instance.cds().find_map(|blob| {
        let file = Some(input.host.images.file(blob));
        let action = match input.world.images.get(blob) {
            Some(ImageState::Verified) => return None,
            // A verification expires after a day, and a start must not wait for gigabytes to be read again.
            Some(ImageState::Unverified) if attached.is_some_and(|all| all.cd_drives.contains(&file)) => {
                return None;
            }
            Some(ImageState::Unverified) => Action::VerifyBase(blob.clone()),
            Some(ImageState::Missing | ImageState::Refused) | None => Action::FetchImage(blob.clone()),
        };
        Some(ObjectPlan::new(vec![action], [Claim::Image(blob.sha256.clone())].into()))
    })
}

/// Returns the steps that give the drives of a running guest their CDs. A drive that is no longer desired is emptied.
pub(super) fn changes(guest: &Guest, attached: &AttachedDevices) -> impl Iterator<Item = Action> {
    // A rescue system runs from its CD, and no other system gets that CD.
    let drives = attached.cd_drives.iter().filter(|_| !guest.is_rescue && !attached.is_rescue);
    (0_u8..).zip(drives).filter_map(|(drive, current)| {
        let cd = guest.cd_drives.get(usize::from(drive)).cloned().flatten();
        let has_changed = cd.as_ref().map(|cd| &cd.file) != current.as_ref();
        has_changed.then_some(Action::ChangeCd { instance: guest.uuid, drive, cd })
    })
}

/// Returns whether the running guest lacks a drive for a CD, or has booted a system other than the desired one.
pub(super) fn awaits_restart(guest: &Guest, attached: &AttachedDevices) -> bool {
    if guest.is_rescue || attached.is_rescue {
        return guest.is_rescue != attached.is_rescue || guest.cd_files() != attached.cd_drives;
    }
    guest.cd_drives.iter().skip(attached.cd_drives.len()).any(Option::is_some)
}
