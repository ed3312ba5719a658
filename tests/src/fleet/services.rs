//! Stand-ins for the parts of an agent that need a real host: networks, metrics and backups. They send what those parts would, and
//! so put the same load on the controllers, but carry no packets and copy no data.

use std::net::{Ipv6Addr, SocketAddr};
use std::time::Duration;

use rempart_agent::identity::Controllers;
use rempart_agent::ledger::SharedLedger;
use rempart_agent::networks::NetworkReports;
use rempart_proto::agent::v1::{HostSurvey, MemberHealth, Underlay};
use rempart_proto::backup::v1::backups_client::BackupsClient;
use rempart_proto::backup::v1::report_request::Event;
use rempart_proto::backup::v1::{self as backup, Work};
use rempart_proto::metrics::v1::instance_metrics_client::InstanceMetricsClient;
use rempart_proto::metrics::v1::{ReportRequest, Sample};
use uuid::Uuid;

/// The agent's default interval between samples.
const SAMPLE_SECONDS: u32 = 20;
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Starts the stand-ins, and returns the underlay for the host's Hello.
pub(crate) fn start(controllers: &Controllers, ledger: &SharedLedger, reports: &NetworkReports) -> Underlay {
    let random = Uuid::new_v4().as_u64_pair().1;
    // Real hosts have not all started at the same moment.
    let delay = Duration::from_millis(random % u64::from(SAMPLE_SECONDS * 1000));
    tokio::spawn(report_metrics(controllers.clone(), ledger.clone(), delay));
    for of_tenants in [false, true] {
        let controllers = controllers.clone();
        tokio::spawn(async move {
            loop {
                if complete_backup_task(&controllers, of_tenants).await.is_err() {
                    tokio::time::sleep(RETRY_DELAY).await;
                }
            }
        });
    }
    // The address is public, so that the policy closes it. Nothing connects to it.
    let address = Ipv6Addr::from_bits(0x2001_0db8 << 96 | u128::from(random));
    let survey =
        HostSurvey { addresses: vec![address.to_string()], forwards_ipv4: true, ..HostSurvey::default() };
    reports.survey.send_replace(Some(survey));
    reports.health.send_replace(Some(MemberHealth::default()));
    Underlay {
        tunnel_address: address.to_string(),
        outside: true,
        migration_address: SocketAddr::from((address, 1)).to_string(),
        ..Underlay::default()
    }
}

/// Sends every controller a sample of each instance, running or not.
async fn report_metrics(controllers: Controllers, ledger: SharedLedger, delay: Duration) {
    tokio::time::sleep(delay).await;
    let idle = Sample { seconds: SAMPLE_SECONDS, ..Sample::default() };
    loop {
        let instances = ledger.lock().snapshot().instances;
        let samples = instances.keys().map(|uid| Sample { instance_uid: uid.to_string(), ..idle.clone() });
        let report = ReportRequest { age_seconds: 0, samples: samples.collect(), host: Some(idle.clone()) };
        for address in controllers.addresses() {
            if let Ok(connection) = controllers.at(&address).await
                && let Err(error) = InstanceMetricsClient::new(connection).report(report.clone()).await
            {
                tracing::warn!(%error, "failed to report metrics");
            }
        }
        tokio::time::sleep(Duration::from_secs(SAMPLE_SECONDS.into())).await;
    }
}

/// Waits for a task, and reports its success at once.
async fn complete_backup_task(controllers: &Controllers, of_tenants: bool) -> anyhow::Result<()> {
    let mut client = BackupsClient::new(controllers.leader().await?);
    let next = client.next(backup::NextRequest { of_tenants, knows_generations: true }).await?.into_inner();
    let (event, backup_uid) = match (next.task, next.probe) {
        (Some(task), _) => (success(&task), task.backup_uid),
        (None, Some(probe)) => {
            let unlisted = probe.scan.then_some(0);
            (
                Event::Probed(backup::Probed { version: probe.version, failure: None, unlisted }),
                probe.target_uid,
            )
        }
        (None, None) => return Ok(()),
    };
    client.report(backup::ReportRequest { backup_uid, event: Some(event) }).await?;
    Ok(())
}

fn success(task: &backup::Task) -> Event {
    match task.work() {
        Work::Store => Event::StoredGeneration(backup::StoredGeneration {
            generation: task.generation.clone(),
            sizes_bytes: task.disks.iter().map(|disk| disk.size_bytes).collect(),
            ..backup::StoredGeneration::default()
        }),
        Work::Remove => Event::Removed(backup::Removed {}),
        Work::Check | Work::Unspecified => Event::Whole(true),
    }
}
