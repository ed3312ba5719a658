//! Samples what this host and its guests use, and reports it to every controller.
//!
//! The agent turns counters into rates, because only it knows when they restart. It keeps the reports that a controller has missed for an
//! hour, in memory. Nothing else in the agent waits for this module.

mod host;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use rempart_net::Traffic;
use rempart_proto::metrics::v1::instance_metrics_client::InstanceMetricsClient;
use rempart_proto::metrics::v1::{ReportRequest, Sample};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use uuid::Uuid;

use crate::identity::Controllers;
use crate::ledger::SharedLedger;
use crate::networks::Networks;
use crate::periodic;
use crate::services::ServiceStates;
use crate::vm::libvirt::counters::{CounterReader, GuestCounters};
use host::HostCounters;

const BACKLOG_AGE: Duration = Duration::from_secs(3600);
/// The time that one controller gets to take its backlog.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(5);

/// The counters of a guest and of its NICs.
struct Reading {
    guest: GuestCounters,
    nics: BTreeMap<Uuid, Traffic>,
}

/// The samples of the host and all its guests from one pass.
struct Report {
    at: Instant,
    samples: Vec<Sample>,
    host: Option<Sample>,
}

/// Samples and reports until the process exits.
pub fn spawn(
    mut reader: CounterReader,
    interval: Duration,
    ledger: SharedLedger,
    services: ServiceStates,
    networks: Option<Arc<Networks>>,
    controllers: Controllers,
) -> std::io::Result<()> {
    let (reports, receiver) = mpsc::channel(16);
    tokio::spawn(deliver_all(controllers, receiver));
    let mut previous: BTreeMap<Uuid, Reading> = BTreeMap::new();
    let mut previous_host: Option<HostCounters> = None;
    periodic::spawn("guest-metrics", interval, move || {
        let snapshot = ledger.lock().snapshot();
        let (before, mut traffic, mut samples) = (std::mem::take(&mut previous), None, Vec::new());
        for (uid, record) in snapshot.instances.iter() {
            let Some(guest) = reader.read(*uid, before.get(uid).map(|reading| reading.guest.run)) else {
                continue;
            };
            let traffic =
                traffic.get_or_insert_with(|| networks.as_deref().map(Networks::traffic).unwrap_or_default());
            let nics = record.instance.hardware.iter().flat_map(|hardware| &hardware.nics);
            let reading = Reading {
                guest,
                nics: nics.filter_map(|nic| Some((nic.uid, *traffic.get(&nic.uid)?))).collect(),
            };
            let tokens = services.tokens(&record.instance).into_iter().collect();
            let rates = before.get(uid).and_then(|before| sample(*uid, before, &reading));
            samples.extend(rates.map(|rates| Sample { tokens, ..rates }));
            previous.insert(*uid, reading);
        }
        let counters = HostCounters::read(
            "/".as_ref(),
            Instant::now(),
            networks.as_deref().and_then(Networks::provider_bytes),
        );
        let host = counters.as_ref().zip(previous_host.as_ref()).map(|(now, before)| now.since(before));
        previous_host = counters;
        if host.is_some() || !samples.is_empty() {
            let _ = reports.try_send(Arc::new(Report { at: Instant::now(), samples, host }));
        }
    })
}

/// Returns the averages between two readings; `None` if the guest was restarted in between.
#[allow(clippy::cast_precision_loss)] // Seven digits are enough for a graph.
fn sample(uid: Uuid, before: &Reading, now: &Reading) -> Option<Sample> {
    let (old, new) = (&before.guest, &now.guest);
    let elapsed = new.at.duration_since(old.at);
    let cpu_time =
        new.cpu_time.checked_sub(old.cpu_time).filter(|_| old.run == new.run && !elapsed.is_zero())?;
    // A counter falls when a disk is detached or a tap is replaced.
    let rate = |old: u64, new: u64| new.saturating_sub(old) as f32 / elapsed.as_secs_f32();
    let of_nics = |counter: fn(&Traffic) -> u64| -> f32 {
        now.nics
            .iter()
            .filter_map(|(nic, new)| Some(rate(counter(before.nics.get(nic)?), counter(new))))
            .sum()
    };
    Some(Sample {
        instance_uid: uid.to_string(),
        seconds: u32::try_from(elapsed.as_secs()).unwrap_or(u32::MAX).max(1),
        vcpus: new.vcpus,
        memory_limit_bytes: new.memory_limit_bytes,
        // QEMU's own threads can take a busy guest above its vCPUs.
        cpu_percent: (100.0 * cpu_time.div_duration_f32(elapsed * new.vcpus.max(1))).min(100.0),
        memory_bytes: new.memory_bytes as f32,
        disk_read: rate(old.read_bytes, new.read_bytes),
        disk_write: rate(old.written_bytes, new.written_bytes),
        network_receive: of_nics(|traffic| traffic.received_bytes),
        network_send: of_nics(|traffic| traffic.sent_bytes),
        ..Sample::default()
    })
}

async fn deliver_all(controllers: Controllers, mut reports: mpsc::Receiver<Arc<Report>>) {
    let mut backlogs: BTreeMap<String, VecDeque<Arc<Report>>> = BTreeMap::new();
    while let Some(first) = reports.recv().await {
        // More reports have queued up if a silent controller has delayed the last delivery.
        let new: Vec<_> =
            std::iter::once(first).chain(std::iter::from_fn(|| reports.try_recv().ok())).collect();
        let mut deliveries = JoinSet::new();
        for address in controllers.addresses() {
            let (controllers, mut backlog) =
                (controllers.clone(), backlogs.remove(&address).unwrap_or_default());
            backlog.retain(|report| report.at.elapsed() < BACKLOG_AGE);
            backlog.extend(new.iter().cloned());
            deliveries.spawn(async move {
                let _ = tokio::time::timeout(DELIVERY_TIMEOUT, deliver(&controllers, &address, &mut backlog))
                    .await;
                (address, backlog)
            });
        }
        backlogs = deliveries.join_all().await.into_iter().collect();
    }
}

/// Sends the backlog in order until a report fails. The session already logs that a controller is unreachable.
async fn deliver(
    controllers: &Controllers,
    address: &str,
    backlog: &mut VecDeque<Arc<Report>>,
) -> Option<()> {
    let mut client = InstanceMetricsClient::new(controllers.at(address).await.ok()?);
    while let Some(report) = backlog.front() {
        let age_seconds = u32::try_from(report.at.elapsed().as_secs()).ok()?;
        client
            .report(ReportRequest { age_seconds, samples: report.samples.clone(), host: report.host.clone() })
            .await
            .ok()?;
        backlog.pop_front();
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reading(at: Instant, run: u32, cpu_seconds: u64, bytes: u64, nics: &[u128]) -> Reading {
        let guest = GuestCounters {
            at,
            run,
            vcpus: 2,
            cpu_time: Duration::from_secs(cpu_seconds),
            memory_bytes: 5,
            memory_limit_bytes: 9,
            read_bytes: bytes,
            written_bytes: 2 * bytes,
        };
        let traffic = Traffic { received_bytes: bytes, sent_bytes: 3 * bytes, ..Traffic::default() };
        Reading { guest, nics: nics.iter().map(|nic| (Uuid::from_u128(*nic), traffic)).collect() }
    }

    #[test]
    fn restarts_and_changed_devices_cause_no_spikes() {
        let start = Instant::now();
        let (before, later) = (reading(start, 1, 10, 1000, &[1, 2]), start + Duration::from_secs(10));
        let rates = |now: Reading| {
            let all = |one: Sample| {
                [one.cpu_percent, one.disk_read, one.disk_write, one.network_receive, one.network_send]
            };
            sample(Uuid::nil(), &before, &now).map(all)
        };
        assert_eq!(rates(reading(later, 1, 15, 2000, &[1, 2, 3])), Some([25.0, 100.0, 200.0, 200.0, 600.0]));
        assert_eq!(rates(reading(later, 1, 99, 10, &[1])), Some([100.0, 0.0, 0.0, 0.0, 0.0]));
        assert_eq!(rates(reading(later, 2, 15, 2000, &[1])), None);
    }
}
