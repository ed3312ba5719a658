//! Monitors this controller's disk space, certificate expiry and root key, for metrics and `rempart status`.

use std::path::PathBuf;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use metrics::gauge;
use rempart_api::Timestamp;
use rempart_api::cluster::{CertificateReport, CertificateUse, MachineReport, RootKeyReport};
use rempart_mutual_tls::Credentials;
use rempart_mutual_tls::certificate::Validity;
use tokio::sync::watch;

use super::set_gauge;

const POLL_INTERVAL: Duration = Duration::from_secs(10);

/// The monitored disk and certificates.
pub struct ServerMonitor {
    /// The controller's data directory.
    pub data_dir: PathBuf,
    /// The certificate presented to controllers and agents.
    pub credentials: Credentials,
    /// Validity of the certificate presented to users, if HTTPS is enabled.
    pub web: Option<Validity>,
    /// The protection of the root key.
    pub root_key: watch::Receiver<RootKeyReport>,
}

/// Takes measurements for as long as the controller runs.
pub async fn watch(mut monitor: ServerMonitor, sender: watch::Sender<Option<MachineReport>>) {
    loop {
        if let Some(report) = monitor.measure() {
            publish(&report);
            sender.send_replace(Some(report));
        }
        tokio::select! {
            () = tokio::time::sleep(POLL_INTERVAL) => {}
            Ok(()) = monitor.root_key.changed() => {}
        }
    }
}

impl ServerMonitor {
    /// Returns the report; `None` while disk usage is unavailable.
    fn measure(&self) -> Option<MachineReport> {
        let disk = rustix::fs::statvfs(&self.data_dir).ok()?;
        let certificate = self.credentials.certificate();
        let cluster_validity =
            Validity { not_before: certificate.not_before, not_after: certificate.not_after };
        let report = |shown_to, validity: Validity| CertificateReport {
            shown_to,
            not_before: timestamp(validity.not_before),
            not_after: timestamp(validity.not_after),
        };
        let api = self.web.map(|validity| report(CertificateUse::Api, validity));
        Some(MachineReport {
            disk_size_bytes: disk.f_blocks.saturating_mul(disk.f_frsize),
            disk_free_bytes: disk.f_bavail.saturating_mul(disk.f_frsize),
            certificates: [report(CertificateUse::Machines, cluster_validity)]
                .into_iter()
                .chain(api)
                .collect(),
            root_key: self.root_key.borrow().clone(),
        })
    }
}

fn publish(report: &MachineReport) {
    set_gauge("rempart_disk_size_bytes", report.disk_size_bytes);
    set_gauge("rempart_disk_free_bytes", report.disk_free_bytes);
    set_gauge("rempart_root_key_failing", u64::from(report.root_key.failure.is_some()));
    for certificate in &report.certificates {
        let shown_to = match certificate.shown_to {
            CertificateUse::Machines => "machines",
            CertificateUse::Api => "api",
            CertificateUse::Unknown => "unknown",
        };
        let expires_unix_s =
            u32::try_from(certificate.not_after.unix_ms() / 1000).map_or(f64::INFINITY, f64::from);
        gauge!("rempart_certificate_ends_timestamp_seconds", "shown_to" => shown_to).set(expires_unix_s);
    }
}

fn timestamp(at: SystemTime) -> Timestamp {
    let since = at.duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp::from_unix_ms(i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
}
