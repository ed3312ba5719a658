//! Invariants that hold for every `State`, whatever the log contains.

mod addresses;

use std::collections::{BTreeMap, BTreeSet};

use rempart_api::{Kind, Phase, Urn};

use crate::core::object::instance::is_converged;
use crate::core::object::{Detail, InstanceDetail, Meters, Object};
use crate::core::spec::Spec;
use crate::core::state::{State, WINDOW};
use crate::core::transition::{Step, current_step, overdue};
use crate::fleet::placement;

impl State {
    /// Panics when an invariant is broken. Tests call it after every entry.
    pub fn check(&self) {
        self.check_indexes();
        self.check_zones();
        let mut users = BTreeMap::new();
        let mut seen = addresses::SeenAddresses::default();
        for object in self.objects.values() {
            self.check_envelope(object);
            self.check_parent(object);
            self.check_references(object, &mut users);
            self.check_addresses(object, &mut seen);
            if let Detail::Instance(instance) = &object.detail {
                self.check_instance(object, instance);
            }
            self.check_capture(object);
            self.check_migration(object);
            self.check_interval(object);
        }
    }

    fn check_indexes(&self) {
        let mut rebuilt = State { core: self.core.clone(), ..State::default() };
        for object in self.objects.values() {
            rebuilt.insert(object.clone());
        }
        assert_eq!(rebuilt.by_uid.len(), self.objects.len(), "two objects share a uid");
        assert_eq!(rebuilt.by_uid, self.by_uid, "index by uid");
        assert_eq!(rebuilt.catalogue, self.catalogue, "index of SKUs");
        assert_eq!(rebuilt.referrers, self.referrers, "index of references");
        assert_eq!(rebuilt.placed, self.placed, "index of placements");
        assert_eq!(rebuilt.waiting, self.waiting, "index of waiting instances");
        assert_eq!(rebuilt.in_flight, self.in_flight, "index of in-flight objects");
        assert_eq!(rebuilt.allocated, self.allocated, "allocations");
        assert_eq!(rebuilt.pooled, self.pooled, "allocations in pools");
        assert_eq!(rebuilt.by_capacity, self.by_capacity, "index of hosts by free capacity");
        assert_eq!(rebuilt.outdated, self.outdated, "index of outdated hosts");
        assert_eq!(rebuilt.groups, self.groups, "index of anti-affinity groups");
        assert_eq!(rebuilt.revoked, self.revoked, "index of revocations");
        assert_eq!(rebuilt.sessions, self.sessions, "index of sessions");
        assert_eq!(rebuilt.session_expiries, self.session_expiries, "index of sessions by expiry");
        assert_eq!(rebuilt.assigned, self.assigned, "index of assignments");
        assert_eq!(rebuilt.permissions, self.permissions, "index of roles");
        assert_eq!(rebuilt.children, self.children, "children");
        assert_eq!(rebuilt.parts, self.parts, "index of parts");
        assert_eq!(rebuilt.migrations, self.migrations, "index of unfinished migrations");
        assert_eq!(rebuilt.composites, self.composites, "index of composite resources");
        assert_eq!(rebuilt.usage, self.usage, "sums of tenants and workspaces");
        assert_eq!(rebuilt.commitments, self.commitments, "commitments of tenants and workspaces");
        assert_eq!(rebuilt.claims, self.claims, "claims of addresses");
        assert_eq!(rebuilt.lookups, self.lookups, "lookups");
        assert_eq!(rebuilt.subnets, self.subnets, "index of subnets by name");
        assert!(
            self.answers.len() <= WINDOW && self.answers.len() == self.answer_order.len(),
            "request window"
        );
        for waiting in self.waiting() {
            let verdict = placement::verdict(self, waiting);
            assert_eq!(
                placement::choose(self, waiting),
                verdict.host,
                "{}: placement differs from the verdict",
                waiting.urn
            );
        }
        assert!(
            self.capacity_changed <= self.applied_index,
            "capacity change index is ahead of the applied index"
        );
    }

    /// Checks that the region object agrees with `Core`, and that no object is in an unknown zone.
    fn check_zones(&self) {
        let region = self.objects.get(&Urn::global(Kind::Region, &self.core.region));
        assert_eq!(region.is_some(), self.core.cluster_id.is_some(), "the region of a founded cluster");
        if let Some(Spec::Region(region)) = region.map(|region| &region.spec) {
            assert_eq!(region.available_zones, *self.core.zones, "zones of the region");
        }
        for object in self.objects.values() {
            let Some(zone) = object.spec.zone() else { continue };
            assert!(
                self.core.zones.iter().any(|known| known == zone),
                "{} is in an unknown zone: {zone}",
                object.urn
            );
        }
    }

    fn check_envelope(&self, object: &Object) {
        let urn = &object.urn;
        let status = &object.status;
        assert_eq!(status.conditions.first().map(|newest| newest.state), Some(status.state), "{urn}");
        assert!(status.conditions.len() <= rempart_api::MAX_CONDITIONS, "{urn}");
        let times: Vec<_> = status.conditions.iter().map(|entry| entry.last_transition_at()).collect();
        assert!(times.is_sorted_by(|newer, older| newer >= older), "{urn}: condition times are out of order");
        assert_eq!(object.is_deleting(), status.state == Phase::Deleting, "{urn}");
        assert!(object.resource_version >= 1 && object.changed_index <= self.applied_index, "{urn}");
        let ahead = object.modified_at.unix_ms() - self.core.clock.unix_ms();
        assert!(ahead < object.resource_version as i64, "{urn}: {ahead} ms ahead of the clock");
        assert!(object.created_at <= object.modified_at, "{urn}");
        assert_eq!(urn.kind(), object.spec.kind(), "{urn}");
        self.check_step(object);
        if let Some(placement) = object.placement() {
            let host = self.objects.get(&Urn::global(Kind::Host, &placement.host));
            assert!(host.is_some(), "{urn} is bound to an unknown host");
        }
    }

    /// Checks that no change has bypassed the meters. A reference may resolve to another SKU than at the last write.
    fn check_interval(&self, object: &Object) {
        let without_sku = |meters: Meters| Meters { sku: None, ..meters };
        let (stored, measured) = (object.meters().cloned(), self.measure(object));
        assert_eq!(stored.map(without_sku), measured.map(without_sku), "{}: meters", object.urn);
        let is_billable = object.meters().is_some_and(|meters| meters.prices.is_none());
        assert!(
            !is_billable || rempart_api::billing::Item::of(object.urn.kind()).is_some(),
            "{} has no item",
            object.urn
        );
        assert!(object.interval.iter().all(|open| open.since <= self.core.clock), "{}", object.urn);
    }

    /// Checks that an object in transition is in a step and in the `in_flight` index, and, as far as possible, the converse.
    fn check_step(&self, object: &Object) {
        let urn = &object.urn;
        let step = current_step(self, object).map(|current| current.step);
        if let Some(migration) = object.migration() {
            return assert_eq!(
                step.is_some(),
                object.status.state == Phase::Creating,
                "{urn}: {migration:?}"
            );
        }
        // A target that fails its probe, or a model or image whose download has failed, waits for its owner without a deadline.
        let has_failed = match &object.detail {
            Detail::BackupTarget(target) => target.failure.is_some(),
            Detail::Model(model) => matches!(**model, crate::ModelDetail::Failed(_)),
            Detail::Image(image) => {
                image.download.is_some() && image.is_incomplete() && !object.is_deleting()
            }
            _ => false,
        };
        if has_failed && step.is_none() {
            return assert_eq!(object.status.state, Phase::Error, "{urn}");
        }
        // The parts of a composite resource have the steps.
        let open = object.status.state != Phase::Active && !self.composites.contains(urn);
        assert!(step.is_some() || !open || urn.kind() == Kind::Host, "{urn} is in transition without a step");
        assert!(
            step.is_none() || self.in_flight.contains(urn),
            "{urn} has a step but is not in the in-flight index"
        );
        if let Some(step) = step {
            let kinds = step.info().kinds;
            assert!(
                kinds.is_empty() || kinds.contains(&urn.kind()),
                "{urn} is in another kind's step: {step:?}"
            );
        }
        if object.status.state == Phase::Error && urn.kind() != Kind::Host && !self.composites.contains(urn) {
            let failing = matches!(step, Some(Step::Failing | Step::AwaitingKey | Step::Lost));
            assert!(failing || overdue(self, object).is_some(), "{urn}: failed for no reason");
        }
    }

    fn check_parent(&self, object: &Object) {
        let urn = &object.urn;
        if let Some(parent) = urn.parent() {
            let parent = self.objects.get(&parent).unwrap_or_else(|| panic!("{urn} has lost its parent"));
            // A tenant's children are deleted incrementally.
            let parent_deleting = parent.is_deleting() && parent.urn.kind() != Kind::Tenant;
            assert!(
                !parent_deleting || object.is_deleting(),
                "{urn} is live in a parent that is being deleted"
            );
        }
        assert!(
            object.manager().is_none_or(|manager| self.get(manager).is_some()),
            "{urn} has lost its manager"
        );
        if object.is_deleting() {
            let held = object.placement().is_some()
                || self.child_count(urn) > 0
                || self.referrers(urn).next().is_some()
                || !object.snapshot_volumes().is_empty()
                || self.managed_by(urn).next().is_some()
                || object.account_detail().is_some() && self.object_gateway().is_some()
                || object.has_wrapping_key()
                || object.is_in_target();
            assert!(held, "{urn} is being deleted and nothing blocks its removal");
        }
    }

    /// Checks that strong references do not dangle, and that exclusive targets have one user.
    fn check_references(&self, object: &Object, users: &mut BTreeMap<Urn, Urn>) {
        let urn = &object.urn;
        for target in self.strong_targets(object) {
            let target = self.objects.get(&target).unwrap_or_else(|| panic!("{urn} dangles: {target}"));
            assert!(
                !target.is_deleting() || !self.prevents_deletion(object),
                "{urn} references an object that is being deleted: {}",
                target.urn
            );
            let is_reachable = urn.tenant() == target.urn.tenant() || target.urn.kind() == Kind::Model;
            assert!(is_reachable, "{urn} references an object of another tenant");
            let exclusive = matches!(target.urn.kind(), Kind::BlockStorage | Kind::Nic | Kind::PublicIp);
            if exclusive && object.snapshot_volumes().is_empty() {
                let other = users.insert(target.urn.clone(), urn.clone());
                assert_eq!(other, None, "an exclusive resource has two users: {}", target.urn);
            }
            if target.urn.kind() == Kind::BlockStorage
                && let Some(placement) = object.placement()
                && !matches!(&object.detail, Detail::Instance(instance) if instance.awaited_volumes().contains(&target.uid))
                // Inventories rebind moved volumes one host at a time.
                && self.read_only().is_none()
            {
                let target_host = target.placement().map(|there| &*there.host);
                assert_eq!(
                    target_host,
                    Some(&*placement.host),
                    "{urn}: disk on another host: {}",
                    target.urn
                );
            }
        }
    }

    /// Checks that exactly the members of undecided migrations have an incoming placement, and that they are still on the source.
    fn check_migration(&self, object: &Object) {
        let urn = &object.urn;
        if let Some(incoming) = object.incoming() {
            let detail = self.by_uid(incoming.migration).and_then(|migration| migration.migration());
            let detail = detail.unwrap_or_else(|| panic!("{urn} has lost its migration"));
            assert_eq!(detail.progress.outcome, None, "{urn} is held by a decided migration");
            assert_eq!(*incoming.placement.host, detail.progress.target, "{urn}");
            assert!(
                object.placement().is_none_or(|at| *at.host == detail.progress.source),
                "{urn} has left the source"
            );
        }
        if let Some(detail) = object.migration().filter(|detail| detail.progress.outcome.is_none()) {
            for member in self.members_of(detail) {
                assert_eq!(
                    member.incoming().map(|incoming| incoming.migration),
                    Some(object.uid),
                    "{}",
                    member.urn
                );
            }
        }
        if let Detail::Instance(instance) = &object.detail {
            let is_held = instance.is_stopped_for_migration();
            assert!(
                !is_held || object.incoming().is_some(),
                "{urn} is stopped for a migration that has ended"
            );
        }
    }

    /// Checks that an image being captured and its source volume refer to each other.
    fn check_capture(&self, object: &Object) {
        let urn = &object.urn;
        match &object.detail {
            Detail::Volume(volume) => {
                let Some(capture) = &volume.capture else { return };
                assert!(volume.work.placement().is_some(), "{urn}: being copied without a placement");
                let image = self.by_uid(capture.image).map(|image| &image.detail);
                let is_waiting =
                    matches!(image, Some(Detail::Image(image)) if image.source == Some(object.uid));
                assert!(is_waiting, "{urn} is being copied, but no image waits for it");
            }
            Detail::Image(image) => {
                let creating = matches!(object.status.state, Phase::Creating | Phase::Error);
                assert_eq!(
                    creating,
                    image.is_incomplete() && !object.is_deleting(),
                    "{urn}: creating is waiting for content"
                );
                // An image whose source volume was lost no longer waits.
                let copied = self.copied_to(object.uid, image).is_some();
                let is_waiting = object.status.state == Phase::Creating && image.download.is_none();
                assert!(copied || !is_waiting, "{urn} waits for a copy that is not in progress");
            }
            _ => {}
        }
    }

    fn check_instance(&self, object: &Object, instance: &InstanceDetail) {
        let urn = &object.urn;
        let placed = object.placement().is_some();
        let open = matches!(object.status.state, Phase::Creating | Phase::Updating);
        assert_eq!(object.status.state == Phase::Pending, !placed, "{urn}: pending is waiting for a host");
        assert!(!(open && is_converged(instance)), "{urn}: a finished transition is still open");
        let failed = object.status.state == Phase::Error;
        let expired = object.overdue.as_ref().is_some_and(|overdue| overdue.step.has_failed());
        assert!(
            !failed || expired || instance.work.observed().failure.is_some(),
            "{urn}: failed for no reason"
        );
        assert!(
            instance.executed_power_generation <= instance.power.generation,
            "{urn}: executed power generation is ahead of the desired one"
        );
        assert!(
            instance.work.observed().generation <= object.host_generation(),
            "{urn}: observed generation is ahead of the desired one"
        );
        assert!(
            object.host_generation() <= object.resource_version,
            "{urn}: host generation is ahead of the resource version"
        );
        assert!(
            instance.pending.is_none() || placed && !instance.power.on && !object.is_deleting(),
            "{urn}: a pending change does not wait for a stop"
        );
        // A restore never stops a guest, although that may have been started without the volume since the backup.
        assert!(
            !instance.is_meant_to_run()
                || self.core.restored.is_some()
                || self.incomplete_volumes(object).next().is_none(),
            "{urn}: is meant to run with an incomplete volume"
        );
        let Some(hardware) = instance.hardware.as_ref().filter(|_| placed) else { return };
        let attached: Vec<_> = self
            .strong_targets(object)
            .iter()
            .filter(|target| {
                target.kind() == Kind::BlockStorage
                    && object.pending_volumes().all(|pending| pending != *target)
            })
            .filter_map(|volume| self.objects.get(volume).map(|volume| volume.uid))
            .collect();
        // A guest keeps a detached disk until the hot-unplug completes.
        let all = || hardware.disks.iter().chain(instance.leaving.iter().map(|leaving| &leaving.disk));
        let disks: Vec<_> = all().map(|disk| disk.volume).collect();
        assert_eq!(disks, attached, "{urn}: its disks do not match its volumes");
        let slots: BTreeSet<_> = all().map(|disk| disk.slot).collect();
        let serials: BTreeSet<_> = all().map(|disk| disk.serial()).collect();
        assert!(
            slots.len() == disks.len() && serials.len() == disks.len(),
            "{urn}: two disks share a slot or serial"
        );
    }
}
