//! The `resize` and `rebuild` workflows. Both restart a running guest; `compute/offline.rs` carries that out.

use std::sync::Arc;

use rempart_api::cd::CD;
use rempart_api::compute::InstanceSpec;
use rempart_api::settings::is_creation_only;
use rempart_api::workflow::{
    ChangeAction, KeepReason, ORIGINAL_IMAGE_ANNOTATION, REPLACES_ANNOTATION, Rebuild, Resize, predecessors,
};
use rempart_api::{Kind, Reference, Urn, login};

use super::cd::cd_of;
use super::launch::login_name_of;
use crate::core::capacity::requirements;
use crate::core::command::{BatchStep, PutCommand};
use crate::core::conflicts::{Activity, Decision, Operation};
use crate::core::object::instance::is_on;
use crate::core::object::{Detail, Object};
use crate::core::planner::{Plan, Planner, Rehearsal as _};
use crate::core::refusal::Refusal;
use crate::core::spec::Spec;
use crate::core::state::permissions::VerbSet;

/// Number of names that always fit into an annotation.
const MAX_PREDECESSORS: usize = 7;

impl Plan<Resize, InstanceSpec> for Planner<'_> {
    fn plan(&mut self, urn: &Urn, request: &Resize) -> Result<(), Refusal> {
        let instance = self.existing(urn)?;
        let sku = self.sku(urn, Kind::InstanceSku, "/sku", Some(&request.sku))?;
        let state = self.state();
        if let Some(new) = state.get_visible(&sku)
            && let Spec::InstanceSku(size) = &new.spec
            && state.targets(&instance, Kind::InstanceSku).next().as_ref() == Some(&new.urn)
        {
            // The operator may have changed the SKU's size since.
            let current =
                requirements::size(state, &instance).map(|current| (current.vcpus, current.memory_mib));
            let has_size =
                current == Some((size.vcpu, u64::from(size.ram) << 10)) || instance.is_being_resized();
            if has_size && state.required_gpus(&instance) == size.gpu.as_ref().map(Into::into) {
                return Ok(());
            }
        }
        let sku_ref = Reference::new(format!("skus/{}", sku.name()));
        self.change_offline(&instance, BatchStep::Resize { urn: urn.clone(), sku_ref })
    }
}

impl Plan<Rebuild, InstanceSpec> for Planner<'_> {
    fn plan(&mut self, urn: &Urn, request: &Rebuild) -> Result<(), Refusal> {
        let instance = self.existing(urn)?;
        instance.check_not_protected()?;
        self.check_volumes_not_replaced(Operation::Rebuild, &instance)?;
        let old = self.state().targets(&instance, Kind::BlockStorage).next();
        let old = self.existing(&old.ok_or_else(|| Refusal::not_found(urn))?)?;
        old.check_not_protected()?;
        self.authorise(&old.urn, VerbSet::DELETE, "delete")?;
        self.depend_on(&old);
        let source = self.state().targets(&old, Kind::Image).next();
        let image = match (&request.image, source, old.annotations.get(ORIGINAL_IMAGE_ANNOTATION)) {
            (Some(name), ..) | (None, None, Some(name)) => self.image(urn, name)?,
            (None, Some(image), _) => self.read(&image)?,
            (None, None, None) => {
                return Err(Refusal::invalid_at(
                    "/image",
                    message!(
                        "rebuild.image-required",
                        "is required, because {} was not created from an image",
                        old.urn
                    ),
                ));
            }
        };
        let volume = self.create_boot_volume(&instance, &old, &image)?;
        let profile = self.fit_profile(&instance, request, &image)?;
        let changes_system = request.image.is_some() || profile != instance.profile();
        let login_name = changes_system.then(|| login_name_of(&image, Some(profile)));
        self.update_first_boot_data(&instance, request, login_name)?;
        if matches!(&old.detail, Detail::Volume(volume) if volume.has_tpm) {
            self.warn(message!(
                "tpm.rebuilt",
                "the new boot volume gets an empty TPM, so data volumes with BitLocker will need their recovery keys"
            ));
        }
        if let Some(value) = cd_of(&image) {
            self.attach_cd(urn, CD, value)?;
            self.warn(message!(
                "cd.blank-volume",
                "the new boot volume is blank; install its system on the graphical console"
            ));
        }
        let delete_old = !self.state().is_kept_by_snapshots(&old.urn);
        self.change_offline(
            &instance,
            BatchStep::ReplaceBootVolume { urn: urn.clone(), volume: volume.clone(), delete_old },
        )?;
        self.schedule_successor(&old.urn, &volume, false);
        match delete_old {
            true => self.note(ChangeAction::Delete, &old.urn),
            false => self.keep(&old.urn, KeepReason::HasSnapshots),
        }
        self.replaced_earlier(&instance).iter().for_each(|earlier| self.note(ChangeAction::Delete, earlier));
        Ok(())
    }
}

impl Planner<'_> {
    /// Refuses to plan for volumes that are about to be replaced. Other conflicts are reported by the last step, after any invalid input.
    pub(super) fn check_volumes_not_replaced(
        &self,
        operation: Operation,
        instance: &Object,
    ) -> Result<(), Refusal> {
        self.state()
            .conflicts(operation, instance, Decision::Refuse)
            .find(|conflict| matches!(conflict.activity, Activity::Rebuilding | Activity::RestoringInPlace))
            .map_or(Ok(()), |conflict| Err(conflict.refusal(self.state())))
    }

    /// Returns the volumes that an unfinished rebuild or restore of `instance` has yet to delete.
    pub(super) fn replaced_earlier(&self, instance: &Object) -> Vec<Urn> {
        let Detail::Instance(detail) = &instance.detail else { return Vec::new() };
        detail
            .replaced
            .iter()
            .filter_map(|uid| self.state().by_uid(*uid))
            .map(|volume| volume.urn.clone())
            .collect()
    }

    /// Adds a step that needs the guest to be off.
    pub(super) fn change_offline(&mut self, instance: &Object, step: BatchStep) -> Result<(), Refusal> {
        let Detail::Instance(detail) = &instance.detail else { return Ok(()) };
        let restarts = is_on(instance) && instance.placement().is_some() && detail.is_meant_to_run();
        // The change could not be withdrawn, and would take effect whenever the host returned.
        let host = instance
            .placement()
            .and_then(|placement| self.state().get(&Urn::global(Kind::Host, &placement.host)));
        let is_down = host.is_some_and(
            |host| matches!(&host.detail, Detail::Host(host) if !host.reachable || host.is_revoked()),
        );
        let replaces_volumes =
            matches!(step, BatchStep::ReplaceBootVolume { .. } | BatchStep::RollBack { .. });
        if is_down && (is_on(instance) || replaces_volumes) {
            let why = message!(
                "workflow.host-unavailable",
                "the host of {} is unavailable, so nothing was changed; try again when it is back",
                instance.urn
            );
            return Err(Refusal::conflict(why));
        }
        if restarts {
            self.check_keys_for_start(instance, replaces_volumes)?;
            self.authorise(&instance.urn, VerbSet::STOP, "stop")?;
            self.authorise(&instance.urn, VerbSet::START, "start")?;
        }
        self.change(step, VerbSet::PUT, "change")?;
        if replaces_volumes && instance.runs_only_for_rescue() {
            self.warn_of_stop(&instance.urn);
        } else if restarts {
            self.note(ChangeAction::Restart, &instance.urn);
        }
        Ok(())
    }

    /// Refuses to stop a guest that lacks a workspace key for its next start, and warns of volumes that wait for a customer key.
    pub(super) fn check_keys_for_start(
        &mut self,
        instance: &Object,
        has_new_boot_volume: bool,
    ) -> Result<(), Refusal> {
        let state = self.state();
        let mut volumes = state.volumes_moving_with(instance);
        let mut keys = Vec::new();
        if has_new_boot_volume {
            // The boot volume comes first.
            volumes.drain(..volumes.len().min(1));
            keys.extend(state.key_for(&instance.urn));
        }
        keys.extend(volumes.iter().flat_map(|volume| volume.workspace_keys()));
        if is_on(instance) && !keys.into_iter().all(|key| state.is_key_usable(key)) {
            return Err(Refusal::conflict(message!(
                "key.needed-for-restart",
                "{} could not start again, because a workspace key of its volumes is not available; the status of the key says why",
                instance.urn
            )));
        }
        let locked = volumes.into_iter().filter(|volume| volume.is_locked());
        for volume in Vec::from_iter(locked.map(|volume| volume.urn.clone())) {
            self.warn(message!(
                "restore.volume-locked",
                "{volume} is locked, so the guest starts again only after you unlock it"
            ));
        }
        Ok(())
    }

    /// Returns the command that creates `urn` with the spec and settings of the volume `old`, which it is going to replace.
    pub(super) fn successor_of(&self, old: &Object, urn: &Urn) -> PutCommand {
        let mut put = self.put_like(old, urn);
        put.extensions.retain(|key, _| !is_creation_only(key));
        let earlier = predecessors(&old.annotations);
        let mut names: Vec<&str> =
            earlier.filter(|name| rempart_api::check_name(name).is_ok()).take(MAX_PREDECESSORS - 1).collect();
        if !names.contains(&old.urn.name()) {
            names.push(old.urn.name());
        }
        put.annotations.insert(REPLACES_ANNOTATION.to_owned(), names.join(","));
        put
    }

    /// Creates a volume like `old` from `image`, and checks that the instance can boot it.
    fn create_boot_volume(
        &mut self,
        instance: &Object,
        old: &Object,
        image: &Object,
    ) -> Result<Urn, Refusal> {
        let name = format!("{}-boot", instance.urn.name());
        let urn = self.free_name(&instance.urn.sibling(Kind::BlockStorage, &name));
        let mut put = self.successor_of(old, &urn);
        put.annotations.remove(ORIGINAL_IMAGE_ANNOTATION);
        if let Spec::BlockStorage(spec) = &mut put.spec {
            let spec = Arc::make_mut(spec);
            spec.size_gb = spec.size_gb.max(image.minimum_disk_size_gb());
        }
        self.set_boot_image(&mut put, image)?;
        self.create(put, Some(&instance.urn))?;

        if let (Spec::Image(spec), Detail::Instance(detail)) = (&image.spec, &instance.detail)
            && detail
                .hardware
                .as_ref()
                .is_some_and(|hardware| hardware.firmware != spec.boot.unwrap_or_default())
        {
            let why = message!(
                "rebuild.other-firmware",
                "{} needs other firmware than the instance has; choose another image, or launch a new instance",
                image.urn
            );
            return Err(Refusal::invalid_at("/image", why));
        }
        let mut rebuilt = self.put_spec(&instance.urn, instance.spec.clone());
        if let Spec::Instance(spec) = &mut rebuilt.spec {
            Arc::make_mut(spec).boot_volume.device_ref = Reference::to_urn(&urn);
        }
        self.check_architecture(&rebuilt)?;
        Ok(urn)
    }

    fn update_first_boot_data(
        &mut self,
        instance: &Object,
        request: &Rebuild,
        login_name: Option<String>,
    ) -> Result<(), Refusal> {
        let Spec::Instance(old) = &instance.spec else { return Ok(()) };
        let mut new = (**old).clone();
        let keys = self.ssh_keys(&instance.urn, &request.ssh_keys, &request.ssh_key_names)?;
        if !keys.is_empty() {
            new.ssh_keys = Some(keys.into());
        }
        if let Some(text) = &request.user_data {
            new.user_data = Some(text.0.as_str().into());
        }
        let mut spec = Spec::from(new);
        if request.user_data.is_some() {
            self.seal(&instance.urn, &mut spec)?;
        }
        if spec == instance.spec && login_name.is_none() {
            return Ok(());
        }
        self.update(&instance.urn, |put| {
            put.spec = spec;
            put.annotations.extend(login_name.map(|name| (login::ANNOTATION.to_owned(), name)));
        })
    }

    /// Makes the backup schedules that list the old volume list the new one, in its place or beside it.
    pub(super) fn schedule_successor(&mut self, old: &Urn, new: &Urn, keeps_old: bool) {
        let state = self.state().clone();
        let schedules =
            state.collection(&old.sibling(Kind::BackupSchedule, "")).filter(|one| !one.is_deleting());
        for schedule in
            schedules.filter(|one| state.targets(one, Kind::BlockStorage).any(|volume| volume == *old))
        {
            let moved = self.update(&schedule.urn, |put| {
                let Spec::BackupSchedule(spec) = &mut put.spec else { return };
                let listed = &mut Arc::make_mut(spec).block_storage_refs;
                if keeps_old {
                    return listed.push(Reference::new(new.resource()));
                }
                for reference in listed {
                    if state.resolve(reference, Kind::BlockStorage, &schedule.urn).as_ref() == Ok(old) {
                        *reference = Reference::new(new.resource());
                    }
                }
            });
            if let Err(refusal) = moved {
                self.warn(message!(
                    "rebuild.schedule-not-updated",
                    "a backup schedule still lists {old} instead of {new}: {}",
                    refusal.detail
                ));
            }
        }
    }
}
