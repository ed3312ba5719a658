//! The metrics of instances and hosts, which every controller receives from the agents and keeps on its own disk.
//!
//! Invariants: metrics never enter the log or Postgres. An instance has one file of bounded size, named by its uid, so its history follows
//! it between hosts and ends with it. A host can report only itself and the instances that are placed on it.

mod archive;
mod prometheus;

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rempart_api::compute::PowerState;
use rempart_api::metrics::{self as api, MetricsHistory, MetricsPoint, Period};
use rempart_api::{Kind, Timestamp, Urn};
use rempart_model::{Detail, Object, Spec};
use rempart_mutual_tls::{require_controller, require_host};
use rempart_proto::metrics::v1::instance_metrics_client::InstanceMetricsClient;
use rempart_proto::metrics::v1::instance_metrics_server::{
    InstanceMetrics as MetricsRpc, InstanceMetricsServer,
};
use rempart_proto::metrics::v1::{HistoryRequest, HistoryResponse, ReportRequest, ReportResponse, Sample};
use tokio::task::spawn_blocking;
use tonic::{Request, Response, Status};
use uuid::Uuid;

use crate::pki::Peers;
use crate::replica::{Replica, now};
use archive::{Ring, Values};
pub(crate) use prometheus::to_prometheus;

const PEER_TIMEOUT: Duration = Duration::from_millis(500);
const SWEEP_INTERVAL: Duration = Duration::from_secs(600);
/// The longest interval that one sample counts for.
const MAX_SAMPLE_SECONDS: u16 = 120;

/// The metrics on this controller. Cheap to clone.
#[derive(Clone)]
pub struct MetricsStore {
    dir: Arc<PathBuf>,
    replica: Replica,
    peers: Peers,
    /// The latest sample of each instance, with its end as a Unix time.
    latest: Arc<Mutex<HashMap<Uuid, (u64, Sample)>>>,
    /// Held while files change, because an agent may know this controller by two addresses and report to both at once.
    writing: Arc<Mutex<()>>,
}

fn now_seconds() -> u64 {
    now().unix_ms().unsigned_abs() / 1000
}

fn timestamp(unix_seconds: u64) -> Timestamp {
    Timestamp::from_unix_ms(i64::try_from(unix_seconds * 1000).unwrap_or(i64::MAX))
}

/// Returns the values of a sample. One that is not a number would spoil the averages, so it counts as zero.
fn values_of(sample: &Sample) -> Values {
    [
        sample.cpu_percent,
        sample.memory_bytes,
        sample.disk_read,
        sample.disk_write,
        sample.network_receive,
        sample.network_send,
    ]
    .map(|value| if value.is_finite() { value.max(0.0) } else { 0.0 })
}

#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // The values are not negative, and the casts saturate.
fn point(at: Timestamp, values: Values) -> MetricsPoint {
    let [_, memory_bytes, read, write, receive, send] = values.map(|value| value.round() as u64);
    MetricsPoint {
        at,
        cpu_percent: (f64::from(values[0]) * 100.0).round() / 100.0,
        memory_bytes,
        disk_read_bytes_per_second: read,
        disk_write_bytes_per_second: write,
        network_receive_bytes_per_second: receive,
        network_send_bytes_per_second: send,
    }
}

/// Returns the history that the controllers' `files` hold of the period that ends at the Unix time `now`.
fn history_at(files: &[Vec<u8>], period: Period, now: u64) -> MetricsHistory {
    let ring = Ring::of(period);
    let start_of = |interval: u32| timestamp(u64::from(interval) * u64::from(ring.step_seconds));
    MetricsHistory {
        from: start_of(*ring.intervals(now).start()),
        to: timestamp(now),
        step_seconds: ring.step_seconds,
        points: archive::merge(files, ring, now)
            .into_iter()
            .map(|(interval, values)| point(start_of(interval), values))
            .collect(),
    }
}

impl MetricsStore {
    pub(crate) fn new(dir: PathBuf, replica: Replica, peers: Peers) -> MetricsStore {
        MetricsStore { dir: Arc::new(dir), replica, peers, latest: Arc::default(), writing: Arc::default() }
    }

    pub(crate) fn server(&self) -> InstanceMetricsServer<MetricsStore> {
        InstanceMetricsServer::new(self.clone())
    }

    /// Returns the latest sample of a running instance, unless the next two are overdue. The caller must have checked permissions.
    pub(crate) fn current(&self, instance: &Object) -> Option<api::InstanceMetrics> {
        if !matches!(&instance.detail, Detail::Instance(detail) if detail.power_state == PowerState::On) {
            return None;
        }
        let (end, sample) = self.latest.lock().get(&instance.uid).cloned()?;
        let seconds = u64::from(sample.seconds.min(MAX_SAMPLE_SECONDS.into()));
        (now_seconds().abs_diff(end) <= 2 * seconds + 10).then(|| api::InstanceMetrics {
            workspace: instance.urn.workspace().to_owned(),
            name: instance.urn.name().to_owned(),
            vcpus: sample.vcpus,
            memory_limit_bytes: sample.memory_limit_bytes,
            latest: point(timestamp(end.saturating_sub(seconds)), values_of(&sample)),
        })
    }

    /// Returns the latest token counts of a model endpoint. Its guest has reported them, so only the names of its keys are accepted.
    pub(crate) fn token_usage(&self, endpoint: &Object) -> Option<api::TokenUsage> {
        let Spec::ModelEndpoint(spec) = &endpoint.spec else { return None };
        let guest = self.replica.state().guest_of(endpoint)?.0.uid;
        let (at, sample) =
            self.latest.lock().get(&guest).filter(|(_, sample)| !sample.tokens.is_empty())?.clone();
        let mut usage = api::TokenUsage { at: Some(timestamp(at)), ..api::TokenUsage::default() };
        for key in spec.api_keys.iter().flatten() {
            let (mut item, count) =
                (api::KeyUsage::default(), sample.tokens.get(&key.name).copied().unwrap_or_default());
            (item.name, item.prompt_tokens, item.completion_tokens) =
                (key.name.clone(), count.prompt, count.completion);
            usage.items.push(item);
        }
        usage.items.sort_by(|one, other| one.name.cmp(&other.name));
        Some(usage)
    }

    /// Returns the history of an instance from all controllers that answer in time, so a new or restarted one shows no gaps.
    pub(crate) async fn history(&self, uid: Uuid, period: Period) -> MetricsHistory {
        let of_peer = |id: u64| async move {
            let mut client = InstanceMetricsClient::new(self.peers.connection(id)?);
            let answer = tokio::time::timeout(
                PEER_TIMEOUT,
                client.history(HistoryRequest { instance_uid: uid.to_string() }),
            )
            .await;
            Some(answer.ok()?.ok()?.into_inner().file)
        };
        let of_peers = futures::future::join_all(self.peers.others().into_iter().map(of_peer)).await;
        let files: Vec<Vec<u8>> = of_peers.into_iter().flatten().chain([self.read(uid).await]).collect();
        history_at(&files, period, now_seconds())
    }

    async fn read(&self, uid: Uuid) -> Vec<u8> {
        let path = self.dir.join(uid.to_string());
        spawn_blocking(|| std::fs::read(path)).await.ok().and_then(Result::ok).unwrap_or_default()
    }

    fn write(&self, at_seconds: u64, samples: &[(Uuid, Sample)]) -> std::io::Result<()> {
        let _writing = self.writing.lock();
        std::fs::create_dir_all(&*self.dir)?;
        for (uid, sample) in samples {
            let file = std::fs::File::options()
                .read(true)
                .write(true)
                .create(true)
                .truncate(false)
                .open(self.dir.join(uid.to_string()))?;
            let seconds = u16::try_from(sample.seconds).unwrap_or(u16::MAX).clamp(1, MAX_SAMPLE_SECONDS);
            archive::add(&file, at_seconds, seconds, values_of(sample))?;
        }
        Ok(())
    }

    /// Removes the metrics of deleted instances until the task is dropped.
    pub(crate) async fn sweep_forever(self) {
        loop {
            // The first pause lets a restarted controller catch up.
            tokio::time::sleep(SWEEP_INTERVAL).await;
            let (state, dir) = (self.replica.state(), self.dir.clone());
            self.latest.lock().retain(|uid, _| state.by_uid(*uid).is_some());
            let _ = spawn_blocking(move || remove_files(&dir, |uid| state.by_uid(uid).is_none())).await;
        }
    }
}

fn remove_files(dir: &std::path::Path, is_obsolete: impl Fn(Uuid) -> bool) {
    for entry in std::fs::read_dir(dir).into_iter().flatten().flatten() {
        if entry.file_name().to_str().and_then(|name| name.parse().ok()).is_some_and(&is_obsolete) {
            // The next sweep tries again.
            let _ = std::fs::remove_file(entry.path());
        }
    }
}

#[tonic::async_trait]
impl MetricsRpc for MetricsStore {
    async fn report(&self, request: Request<ReportRequest>) -> Result<Response<ReportResponse>, Status> {
        let (host, state) = (require_host(&request)?, self.replica.state());
        let ReportRequest { age_seconds, samples, host: load } = request.into_inner();
        let at_seconds = now_seconds().saturating_sub(age_seconds.into());
        let of_own_instance = |sample: Sample| {
            let instance = state
                .by_uid(sample.instance_uid.parse().ok()?)
                .filter(|found| found.urn.kind() == Kind::Instance)?;
            (*instance.placement()?.host == *host).then_some((instance.uid, sample))
        };
        let mut samples: Vec<_> = samples.into_iter().filter_map(of_own_instance).collect();
        self.latest.lock().extend(samples.iter().map(|(uid, sample)| (*uid, (at_seconds, sample.clone()))));
        samples.extend(state.get(&Urn::global(Kind::Host, &host)).map(|host| host.uid).zip(load));
        let store = self.clone();
        // The agent must not send the report again, or its backlog would hide the current samples while the disk is full.
        if let Ok(Err(error)) = spawn_blocking(move || store.write(at_seconds, &samples)).await {
            tracing::debug!(%error, "failed to store the metrics of instances");
        }
        Ok(Response::new(ReportResponse {}))
    }

    async fn history(&self, request: Request<HistoryRequest>) -> Result<Response<HistoryResponse>, Status> {
        require_controller(&request)?;
        let uid = request
            .get_ref()
            .instance_uid
            .parse()
            .map_err(|_| Status::invalid_argument("the uid is not valid"))?;
        Ok(Response::new(HistoryResponse { file: self.read(uid).await }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_of_each_release_keeps_its_history_when_a_sample_is_added() {
        check_file_of_release("cbd8cd2c");
        check_file_of_release("de0ae4b2");
    }

    fn check_file_of_release(release: &str) {
        let released = format!("{}/../tests/released/{release}/files", env!("CARGO_MANIFEST_DIR"));
        let read = |name: &str| std::fs::read(format!("{released}/{name}")).unwrap();
        let shown: [MetricsHistory; 4] = serde_json::from_slice(&read("metrics-history.json")).unwrap();
        let end_of = |history: &MetricsHistory| history.to.unix_ms().unsigned_abs() / 1000;
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, read("metrics")).unwrap();
        // A day later, the sample closes the open slots of all four rings, and shares an interval with none of them.
        archive::add(file.as_file(), end_of(&shown[0]) + 86_400, 1, [1.0; 6]).unwrap();
        for bytes in [read("metrics"), std::fs::read(&file).unwrap()] {
            for (period, history) in
                [Period::Hour, Period::Day, Period::Week, Period::Month].into_iter().zip(&shown)
            {
                assert!(!history.points.is_empty());
                assert_eq!(history_at(std::slice::from_ref(&bytes), period, end_of(history)), *history);
            }
        }
    }

    #[test]
    fn a_sweep_removes_only_the_files_of_deleted_instances() {
        let dir = tempfile::tempdir().unwrap();
        let names = [Uuid::from_u128(1).to_string(), Uuid::from_u128(2).to_string(), "notes".to_owned()];
        names.iter().for_each(|name| std::fs::write(dir.path().join(name), "").unwrap());
        remove_files(dir.path(), |uid| uid != Uuid::from_u128(1));
        assert_eq!(names.map(|name| dir.path().join(name).exists()), [true, false, true]);
    }
}
