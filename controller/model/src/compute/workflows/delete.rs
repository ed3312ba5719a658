//! The `delete` workflow: an instance with its parts.
//!
//! Invariants: a part that is protected, or that another resource uses, is kept; a volume is deleted only if it is attached to the
//! instance, or was its boot volume.

use std::collections::BTreeSet;

use rempart_api::compute::InstanceSpec;
use rempart_api::workflow::{ChangeAction, DataVolumes, Delete, KeepReason};
use rempart_api::{ErrorCode, Kind, Urn};
use uuid::Uuid;

use crate::core::object::{Detail, Object};
use crate::core::planner::lookup::{has_serial_of, workspace_of};
use crate::core::planner::{Plan, Planner};
use crate::core::refusal::{MAX_LISTED, Refusal, list_names};
use crate::core::state::permissions::VerbSet;

impl Plan<Delete, InstanceSpec> for Planner<'_> {
    fn plan(&mut self, urn: &Urn, request: &Delete) -> Result<(), Refusal> {
        let state = self.state().clone();
        let instance = state.get(urn);
        let own = |kind, suffix: &str| {
            state.get(&urn.sibling(kind, &format!("{}{suffix}", urn.name()))).map(|part| &**part)
        };
        let attached =
            |kind| instance.into_iter().flat_map(|instance| state.linked(instance, kind)).collect::<Vec<_>>();
        let is_owned = |part: &Object| match instance {
            Some(instance) => part.is_part_of(instance, state.referrers(&part.urn).next().is_some()),
            None => part.owner().as_ref() == Some(urn),
        };
        let detached = |kind| {
            let recorded =
                state.parts_of(urn).map(|part| &**part).filter(move |part| part.urn.kind() == kind);
            recorded.chain(own(kind, "")).filter(|part| is_owned(part))
        };
        let volumes = match instance {
            Some(_) => attached(Kind::BlockStorage),
            None => {
                let had_the_instance =
                    |boot: &&Object| is_owned(boot) && boot.owner_uid() != Some(Uuid::nil());
                own(Kind::BlockStorage, "-boot").filter(had_the_instance).into_iter().collect()
            }
        };
        let data_volumes: Vec<Uuid> = volumes.iter().skip(1).map(|volume| volume.uid).collect();
        // The old volumes of a rebuild or restore that has not succeeded yet.
        let replaced = match instance.map(|instance| &instance.detail) {
            Some(Detail::Instance(detail)) => &detail.replaced[..],
            _ => &[],
        };
        let former = replaced.iter().filter_map(|uid| state.by_uid(*uid)).map(|volume| &**volume);
        let nics: Vec<_> = attached(Kind::Nic).into_iter().chain(detached(Kind::Nic)).collect();
        let addresses =
            nics.iter().flat_map(|nic| state.linked(nic, Kind::PublicIp)).chain(detached(Kind::PublicIp));
        let parts: Vec<&Object> =
            volumes.into_iter().chain(former).chain(nics.iter().copied()).chain(addresses).collect();
        if instance.is_none() && parts.is_empty() {
            self.existing(&workspace_of(urn))?;
            return Err(Refusal::not_found(urn));
        }

        let keep: BTreeSet<&Urn> = request.keep.iter().collect();
        let mut doomed = BTreeSet::from([urn]);
        let mut seen = BTreeSet::new();
        if let Some(instance) = instance {
            self.delete_unless_deleting(instance)?;
            // The new volumes of an unfinished rebuild or restore go with the instance.
            let unused: Vec<&Urn> =
                instance.pending_volumes().filter(|volume| self.live(volume).is_none()).collect();
            unused.into_iter().for_each(|volume| self.note(ChangeAction::Delete, volume));
        }
        for part in parts.into_iter().filter(|part| seen.insert(&part.urn)) {
            let is_volume = part.urn.kind() == Kind::BlockStorage;
            // A data volume that a restore is replacing has the serial of its successor.
            let is_data_volume = is_volume && data_volumes.iter().any(|uid| has_serial_of(part, *uid));
            let is_chosen = is_volume && (!is_data_volume || request.data_volumes == DataVolumes::All);
            let mut users = state.referrers(&part.urn).filter(|user| user.snapshot_volumes().is_empty());
            let reason = match () {
                () if part.is_deleting() => None,
                () if keep.contains(&part.urn) => Some(KeepReason::Requested),
                () if is_data_volume && request.data_volumes == DataVolumes::None => {
                    Some(KeepReason::Requested)
                }
                () if !is_chosen && !is_owned(part) => Some(KeepReason::NotOwned),
                () if part.is_protected() => Some(KeepReason::Protected),
                () if users.any(|user| !doomed.contains(&user.urn) && !user.is_deleting()) => {
                    Some(KeepReason::InUse)
                }
                () => None,
            };
            if let Some(reason) = reason {
                self.keep(&part.urn, reason);
                continue;
            }
            self.check_no_snapshots(&part.urn)?;
            self.delete_unless_deleting(part)?;
            doomed.insert(&part.urn);
        }
        Ok(())
    }
}

impl Planner<'_> {
    fn check_no_snapshots(&self, volume: &Urn) -> Result<(), Refusal> {
        self.authorise(volume, VerbSet::DELETE, "delete")?;
        let copies = self.state().snapshots_of(volume).map(|(copy, _)| copy);
        let live = copies.filter(|copy| copy.urn.kind() == Kind::Snapshot && !copy.is_deleting());
        let snapshots: Vec<Urn> = live.take(MAX_LISTED + 1).map(|snapshot| snapshot.urn.clone()).collect();
        if snapshots.is_empty() {
            return Ok(());
        }
        let names = list_names(snapshots.iter().map(|snapshot| snapshot.name().to_owned()));
        let why = message!(
            "workflow.has-snapshots",
            "{volume} has snapshots ({names}); delete those first, or keep the volume"
        );
        Err(Refusal::conflict(why).with_code(ErrorCode::HasSnapshots, snapshots))
    }
}
