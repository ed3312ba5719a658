//! Exports a disk whose data is not in one flat file. The guest's ESXi host merges its snapshots, and sends a stream-optimised VMDK.
//!
//! The export holds a lease, during which the guest cannot be started. A lease that is no longer renewed ends after five minutes.

use std::sync::Arc;
use std::time::{Duration, Instant};

use rempart_foreign_vm::xml::Element;
use reqwest::Url;
use tokio::task::JoinHandle;

use crate::soap::text;
use crate::{DiskDownload, Error, Result, Server, ServerDisk, trust};

const LEASE: &str = "HttpNfcLease";
const READY_TIMEOUT: Duration = Duration::from_secs(300);
const RENEWAL_INTERVAL: Duration = Duration::from_secs(30);

/// A lease that is renewed until it is released or dropped.
#[derive(Debug)]
pub struct ExportLease {
    server: Arc<Server>,
    id: String,
    renewal: JoinHandle<()>,
}

impl Server {
    /// Begins to export a disk. The download cannot be resumed.
    pub async fn export(self: &Arc<Self>, disk: &ServerDisk) -> Result<(ExportLease, DiskDownload<'static>)> {
        let id = self.call("ExportVm", ("VirtualMachine", &disk.guest), "").await?.text;
        let (server, renewed) = (self.clone(), id.clone());
        let renewal = tokio::spawn(async move {
            loop {
                tokio::time::sleep(RENEWAL_INTERVAL).await;
                // If the lease is lost, the download fails.
                let _ = server.call("HttpNfcLeaseProgress", (LEASE, &renewed), "<percent>50</percent>").await;
            }
        });
        let lease = ExportLease { server: self.clone(), id, renewal };
        match lease.download(disk).await {
            Ok(download) => Ok((lease, download)),
            Err(error) => {
                lease.release(false).await;
                Err(error)
            }
        }
    }
}

impl ExportLease {
    /// Waits until the host is ready, and returns the lease's list of devices.
    async fn info(&self) -> Result<Element> {
        let start = Instant::now();
        while start.elapsed() < READY_TIMEOUT {
            let mut lease = self.server.properties((LEASE, &self.id), &["state", "info", "error"]).await?;
            match text(&lease, "state") {
                "initializing" => tokio::time::sleep(Duration::from_millis(500)).await,
                "ready" => return Ok(lease.remove("info").unwrap_or_default()),
                _ => {
                    let why = lease.get("error").map_or("", |error| error.text_of("localizedMessage"));
                    return Err(Error::Unexpected(format!("its export has failed: {why}")));
                }
            }
        }
        Err(Error::Unreachable("its export has not begun within five minutes".to_owned()))
    }

    async fn download(&self, disk: &ServerDisk) -> Result<DiskDownload<'static>> {
        let (info, key, own) = (self.info().await?, &disk.location.export_key, &self.server.address);
        let device = info.all("deviceUrl").find(|device| device.text_of("key").ends_with(key));
        let device = device
            .ok_or_else(|| Error::Unexpected(format!("the export of its guest has no device {key}")))?;
        // An ESXi host does not know the name under which it was reached.
        let url = Url::parse(&device.text_of("url").replacen("://*", &format!("://{own}"), 1));
        let url =
            url.map_err(|error| Error::Unexpected(format!("its export has an invalid URL: {error}")))?;
        let host = url.authority().to_owned();
        // Any other host gets no session, and vCenter vouches for its certificate.
        let request = if url.origin() == own.url.origin() {
            self.server.authenticate(self.server.http.get(url))
        } else {
            trust::client(device.text_of("sslThumbprint").parse().ok())?.get(url)
        };
        let response = request.send().await.and_then(reqwest::Response::error_for_status);
        let unreachable = |error| {
            Error::Unreachable(format!("its ESXi host {host} does not send it: {}", Error::from(error)))
        };
        Ok(DiskDownload::of(response.map_err(unreachable)?))
    }

    /// Ends the lease, so that the guest can be started again.
    pub async fn release(self, is_complete: bool) {
        let method = if is_complete { "HttpNfcLeaseComplete" } else { "HttpNfcLeaseAbort" };
        // The lease expires anyway.
        let _ = self.server.call(method, (LEASE, &self.id), "").await;
    }
}

impl Drop for ExportLease {
    fn drop(&mut self) {
        self.renewal.abort();
    }
}
