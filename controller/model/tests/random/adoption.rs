//! After a restore, orphans on hosts are adopted back into their tenants, guests first. Adoption stops or starts no guest.

use rempart_api::fleet::{
    LastDesired, LastDisk, LastInstance, LastObject, LastVolume, Leftover, LeftoverPart as Part,
};
use rempart_api::{Kind, Urn};
use rempart_model::{AdoptCommand, Command, DesiredObject, Detail, HostSeen, ResourceOrigin, Spec, State};
use uuid::Uuid;

use crate::host::SimulatedHost;
use crate::world::World;

/// Makes every host report its orphans, and adopts as many as possible.
pub(crate) fn adopt_all(world: &mut World) {
    let hosts: Vec<String> = world.hosts.keys().cloned().collect();
    for host in hosts {
        let mut left = leftovers(&world.log.state, &world.hosts[&host]);
        left.sort_by_key(|left| left.parts != [Part::Domain]);
        if !report_leftovers(world, &host, &left) {
            continue;
        }
        for (number, left) in left.iter().enumerate() {
            let last = left.last_desired.as_ref().unwrap();
            let own: Urn = last.reference.as_ref().unwrap().parse().unwrap();
            // Another resource may have taken the name in the meantime.
            let other = own.with_name(&format!("again-{number}"));
            let adopted = [None, Some(other)].into_iter().any(|urn| {
                let workspace_uid = world.mint();
                let adopt = AdoptCommand { host: host.clone(), uid: left.uid, urn, workspace_uid };
                world.propose(Command::Adopt(Box::new(adopt))).is_ok()
            });
            let Some(object) = world.log.state.by_uid(left.uid).filter(|_| adopted) else { continue };
            if let Detail::Instance(instance) = &object.detail {
                assert_eq!(instance.power.on, left.running, "{} is to be switched", object.urn);
                world.log.note("guest adopted");
            }
        }
    }
}

/// Makes a host report the files that recoveries have left on it, and adopts them.
pub(crate) fn undo_recoveries(world: &mut World, host: &str) {
    let Some(simulated) = world.hosts.get(host).filter(|_| world.has_session(host)) else { return };
    let files: Vec<_> =
        simulated.left_behind.iter().filter_map(|(uid, file)| leftover(*uid, file, false)).collect();
    if files.is_empty() || !report_leftovers(world, host, &files) {
        return;
    }
    for uid in files.iter().map(|file| file.uid) {
        let before = world.log.state.clone();
        let adopt = AdoptCommand { host: host.to_owned(), uid, urn: None, workspace_uid: world.mint() };
        let Some(old) = before.by_uid(uid).and_then(|volume| volume.placement()) else { continue };
        if world.propose(Command::Adopt(Box::new(adopt))).is_ok() {
            world.log.note("recovery undone");
            let moved = before
                .on_host(&old.host)
                .filter(|object| world.log.state.by_uid(object.uid).is_some_and(|now| now.is_on_host(host)));
            for object in moved.filter(|object| object.urn.kind() == Kind::Instance) {
                let Detail::Instance(instance) = &object.detail else { continue };
                let disks = instance.hardware.iter().flat_map(|hardware| &hardware.disks);
                // Unlike an agent, a simulated host also starts a guest that has a lost volume.
                let can_start = !disks
                    .filter_map(|disk| before.by_uid(disk.volume))
                    .any(|volume| crate::changes::is_lost(volume));
                let could_run = world.hosts.get_mut(&*old.host).unwrap().remove_guest(object.uid);
                assert!(!(can_start && could_run), "{} leaves while it may run", object.urn);
            }
        }
    }
    report_leftovers(world, host, &[]);
}

/// Reports a host's leftovers. Returns false if the host is unknown or its report is refused.
fn report_leftovers(world: &mut World, host: &str, leftovers: &[Leftover]) -> bool {
    let uid = world.mint();
    let Some(known) = world.log.state.get(&Urn::global(Kind::Host, host)) else { return false };
    let (Spec::Host(spec), Detail::Host(detail)) = (&known.spec, &known.detail) else { return false };
    let mut report = detail.report.clone();
    report.leftovers = leftovers.to_vec();
    let seen = HostSeen {
        host: host.to_owned(),
        uid,
        zone: spec.zone.clone(),
        report,
        at: None,
        key_sha256: detail.identity.as_ref().map(|identity| identity.key_sha256.clone()),
        traits: Default::default(),
    };
    world.propose(Command::HostSeen(Box::new(seen))).is_ok()
}

fn leftovers(state: &State, host: &SimulatedHost) -> Vec<Leftover> {
    let lost = host.last_desired().filter(|(uid, _)| state.by_uid(**uid).is_none());
    lost.filter_map(|(uid, desired)| leftover(*uid, desired, host.runs(*uid) == Some(true))).collect()
}

fn leftover(uid: Uuid, desired: &DesiredObject, running: bool) -> Option<Leftover> {
    let (part, origin, epoch, object): (_, &ResourceOrigin, _, _) = match desired {
        DesiredObject::Volume(volume) if volume.present => {
            let last = LastVolume {
                workspace_key: None,
                size_gb: u32::try_from(volume.size_bytes >> 30).unwrap(),
                source_image_ref: volume.origin.image.clone(),
                boot: volume.origin.boot,
                encrypted: volume.encrypted,
                pool: volume.pool.clone(),
                customer_key: volume.customer_key.clone(),
                content: volume.content.as_deref().cloned(),
            };
            (Part::Volume, &volume.origin, volume.epoch, LastObject::Volume(last))
        }
        DesiredObject::Instance(instance) if instance.present => {
            let hardware = &instance.hardware;
            let disks = hardware.disks.iter().map(|disk| LastDisk { volume: disk.volume, slot: disk.slot });
            let last = LastInstance {
                machine: hardware.machine.name().into(),
                cpu_model: hardware.cpu_model.name().into(),
                cpu_features: hardware.cpu_features.names().map(str::to_owned).collect(),
                boot: hardware.firmware,
                vcpus: hardware.vcpus,
                memory_mib: hardware.memory_mib,
                gpus: hardware.gpus.as_deref().cloned(),
                disks: disks.collect(),
                power_generation: instance.power.generation,
            };
            (Part::Domain, &instance.origin, instance.epoch, LastObject::Instance(last))
        }
        _ => return None,
    };
    let (reference, sku_ref) = (Some(origin.urn.to_string()), Some(origin.sku.clone()));
    Some(Leftover {
        uid,
        parts: vec![part],
        bytes: 1,
        running,
        trouble: String::new(),
        last_desired: Some(Box::new(LastDesired { reference, sku_ref, epoch, object })),
    })
}
