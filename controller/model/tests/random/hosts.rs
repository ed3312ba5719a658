//! Placement invariants: a host never gets more than its capacity, and gets no new instance while it is ineligible.

use rempart_api::fleet::Overcommit;
use rempart_api::{Kind, Urn};
use rempart_model::{Allocation, Detail, Object, ObjectChange, Spec, State, host_status};

/// Checks the placements that an entry made. A host that has shrunk may be over capacity, but then nothing may be added to it.
pub(crate) fn check_placements(before: &State, after: &State, changes: &[ObjectChange], is_evacuation: bool) {
    for change in changes {
        let Some(object) = &change.after else { continue };
        let Some(placement) = object.placement() else { continue };
        if let Some(target) = object.incoming().map(|incoming| &incoming.placement.host) {
            let host = before.get(&Urn::global(Kind::Host, target)).expect("it was there before");
            check_limits(host, before.allocated(target), after.allocated(target));
            check_gpus(host, before, after);
        }
        let host = before.get(&Urn::global(Kind::Host, &placement.host)).expect("it was there before");
        let old = change.before.as_ref().and_then(|before| before.placement());
        let is_evacuated = old.is_some_and(|old| old.host != placement.host) && is_evacuation;
        let placed = old.is_none() || is_evacuated;
        if placed && object.urn.kind() == Kind::Instance {
            check_schedulable(host, &object.urn);
        }
        check_limits(host, before.allocated(&placement.host), after.allocated(&placement.host));
        check_gpus(host, before, after);
        let migration = object.incoming().and_then(|incoming| after.by_uid(incoming.migration)?.migration());
        let has_gpus = matches!(&object.detail, Detail::Instance(instance) if instance.hardware.as_ref().is_some_and(|own| own.gpus.is_some()));
        assert!(
            !(has_gpus && migration.is_some_and(|migration| migration.progress.live)),
            "{} moves live",
            object.urn
        );
    }
}

fn check_schedulable(host: &Object, instance: &Urn) {
    let (Spec::Host(spec), Detail::Host(detail)) = (&host.spec, &host.detail) else { panic!("no host") };
    let revoked = detail.identity.as_ref().is_some_and(|identity| identity.revoked_at.is_some());
    let schedulable = !spec.cordoned && !revoked && detail.reachable && detail.report.hypervisor.available;
    assert!(
        schedulable && detail.fence.is_none(),
        "{instance} was placed on {}: {spec:?} {detail:?}",
        host.urn
    );
}

/// Checks that no instance lacks an essential feature. That holds as long as no agent is rolled back under an instance that uses one.
pub(crate) fn check_features(state: &State) {
    for host in state.outdated_hosts() {
        for object in state.on_host(host).chain(state.incoming_to(host)) {
            let missing = state.missing_features(object, host);
            assert!(missing.iter().all(|feature| !feature.is_essential()), "{}: {missing:?}", object.urn);
        }
    }
}

fn check_gpus(host: &Object, before: &State, after: &State) {
    let allocated = |state: &State| {
        let status = host_status(state, host).expect("a host");
        status.gpu_capacity.first().map_or((0, 0), |capacity| (capacity.allocated, capacity.usable))
    };
    if matches!(&host.detail, Detail::Host(detail) if !detail.report.gpus.is_empty()) {
        let ((earlier, _), (now, usable)) = (allocated(before), allocated(after));
        assert!(now <= earlier || now <= usable, "{}: {now} of {usable} GPUs", host.urn);
    }
}

fn check_limits(host: &Object, before: Allocation, after: Allocation) {
    let (Spec::Host(spec), Detail::Host(detail)) = (&host.spec, &host.detail) else { panic!("no host") };
    let Overcommit { vcpu_percent, memory_percent, disk_percent } = spec.overcommit.unwrap_or_default();
    let report = &detail.report;
    let within = |resource: &str, before: u64, after: u64, total: u64, percent: u32| {
        let limit = total * u64::from(percent) / 100;
        assert!(after <= before || after <= limit, "{}: {resource} {after} of {limit}", host.urn);
    };
    within("CPUs", before.vcpus, after.vcpus, report.vcpus.into(), vcpu_percent);
    within("memory", before.memory_mib, after.memory_mib, report.memory_mib, memory_percent);
    if spec.overcommit.is_some() {
        within("disk", before.disk_mib, after.disk_mib, report.disk_mib, disk_percent);
    }
}
