//! Measures the cost of `apply` per entry in isolation: in-process, on one thread, for a given number of objects and hosts.
//!
//! As in a replica, the state is published after each batch of entries, so the parts shared with readers are copied on write.

use std::hint::black_box;
use std::time::{Duration, Instant};

use rempart_api::fleet::{HostReport, HypervisorHealth, Virtualization};
use rempart_api::{Kind, Urn, json as text};
use rempart_model::{Command, Detail, InstanceReport, ObjectReport, ReportCommand, State, VolumeReport};
use serde_json::json;

use super::table::{Round, Table};
use super::world::{World, put, zone};
use super::{number, numbers};
use crate::pss_kib;

/// `BENCH_APPLY_OBJECTS` (1000,100000) sets the number of instances, and of volumes. `BENCH_APPLY_HOSTS` (1) sets the number of
/// hosts, which are used round-robin and can each hold everything. `BENCH_APPLY_RUN` (10) sets the entries per batch.
pub(crate) fn benchmark(table: &mut Table) {
    let run = number("BENCH_APPLY_RUN", 10);
    for hosts in numbers("BENCH_APPLY_HOSTS", "1") {
        for objects in numbers("BENCH_APPLY_OBJECTS", "1000,100000") {
            let mut world = World::new();
            (0..hosts).for_each(|number| world.host(number, unlimited_host()));
            let own = [std::process::id()];
            let before_kib = pss_kib(&own);
            let mut figures = vec![
                ("PUT volume us", us_per_entry(&mut world, run, objects, |_, number| put_volume(number))),
                (
                    "PUT instance us",
                    us_per_entry(&mut world, run, objects, |_, number| put_instance(number, number % hosts)),
                ),
                (
                    "report of both us",
                    us_per_entry(&mut world, run, objects, |state, number| {
                        report(state, number, number % hosts)
                    }),
                ),
                ("texts of both us", serialisation_us(&world.state, objects)),
            ];
            let kib = pss_kib(&own).saturating_sub(before_kib) as f64;
            figures.push(("memory of both KiB", kib / objects as f64));
            let size = format!("{hosts} hosts, {objects} of each, {run} entries a run");
            table.add("apply: one entry", &size, &[Round { figures, others_percent: None }]);
        }
    }
}

/// Applies `count` entries out of name order, and returns the microseconds per entry.
fn us_per_entry(
    world: &mut World,
    run: usize,
    count: usize,
    command: impl Fn(&State, usize) -> Command,
) -> f64 {
    let mut published = world.state.clone();
    let mut spent = Duration::ZERO;
    for turn in 0..count {
        // A prime stride visits every number.
        let number = turn * 7_919 % count;
        let envelope = world.entry(command(&world.state, number));
        let begin = Instant::now();
        world.take(&envelope);
        if turn % run == 0 {
            published = world.state.clone();
        }
        spent += begin.elapsed();
    }
    drop(published);
    spent.as_secs_f64() * 1e6 / count as f64
}

/// Returns the microseconds needed to serialise a volume and an instance for their database rows.
fn serialisation_us(state: &State, count: usize) -> f64 {
    let begin = Instant::now();
    for number in 0..count {
        for urn in [volume(number), instance(number)] {
            let object = state.get(&urn).expect("it was put");
            black_box(text::written(&**object).expect("it is plain data"));
        }
    }
    begin.elapsed().as_secs_f64() * 1e6 / count as f64
}

fn unlimited_host() -> HostReport {
    HostReport {
        vcpus: u32::MAX,
        memory_mib: 1 << 40,
        disk_mib: 1 << 40,
        virtualization: Virtualization { uefi: true, ..Virtualization::default() },
        hypervisor: HypervisorHealth { available: true, ..HypervisorHealth::default() },
        ..HostReport::default()
    }
}

fn volume(number: usize) -> Urn {
    Urn::in_workspace(Kind::BlockStorage, "t", "w", &format!("v{number:07}"))
}

fn instance(number: usize) -> Urn {
    Urn::in_workspace(Kind::Instance, "t", "w", &format!("i{number:07}"))
}

fn put_volume(number: usize) -> Command {
    Command::Put(Box::new(put(volume(number), &json!({"sizeGB": 1, "skuRef": "s0"}))))
}

fn put_instance(number: usize, host: usize) -> Command {
    let device = format!("block-storages/{}", volume(number).name());
    let spec = json!({"skuRef": "small", "zone": zone(host), "bootVolume": {"deviceRef": device}});
    let mut put = put(instance(number), &spec);
    put.host = Some(format!("h{host}"));
    Command::Put(Box::new(put))
}

/// Returns a host report that the volume and the instance exist.
fn report(state: &State, number: usize, host: usize) -> Command {
    let (volume, instance) = (state.get(&volume(number)), state.get(&instance(number)));
    let (volume, instance) = (volume.expect("it was put"), instance.expect("it was put"));
    let epoch = |placement: Option<&rempart_model::Placement>| placement.expect("it is placed").epoch;
    let (Detail::Volume(of_volume), Detail::Instance(of_instance)) = (&volume.detail, &instance.detail)
    else {
        unreachable!("a volume and an instance")
    };
    let objects = vec![
        ObjectReport::Volume(VolumeReport {
            has_tpm: false,
            uid: volume.uid,
            generation: of_volume.work.generation(),
            epoch: epoch(volume.placement()),
            present: true,
            failure: None,
            capture_failure: None,
            snapshots: None,
            locked: false,
        }),
        ObjectReport::Instance(InstanceReport {
            uid: instance.uid,
            generation: of_instance.work.generation(),
            epoch: epoch(instance.placement()),
            present: true,
            failure: None,
            running: false,
            power_generation: 0,
            off_cause: None,
            awaits_restart: None,
            silent: None,
            service: None,
        }),
    ];
    Command::Report(ReportCommand { host: format!("h{host}"), objects })
}
