//! Probes a backup target or bucket when it is saved, and reports the backups in it after a restore of the control plane.

use super::Backups;
use super::repositories::{self, BackupError};
use rempart_backup_repository::restore::{ListedBackup, backups};
use rempart_backup_repository::{BackupId, Store};
use rempart_proto::backup::v1 as wire;
use rempart_proto::backup::v1::report_request::Event;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::timeout;
use tonic::Code;
use uuid::Uuid;

/// Time limit of a probe, the scan not included.
const PROBE: Duration = Duration::from_secs(30);

impl Backups {
    pub(super) async fn probe(&self, probe: wire::Probe, of_tenants: bool) {
        let mut probed = wire::Probed { version: probe.version, failure: None, unlisted: None };
        let probing = async {
            let store = repositories::open_location(probe.place.as_ref(), None, self)?;
            let tested = timeout(PROBE, store.probe()).await.map_err(|_| BackupError::TooSlow)?;
            // A full or read-only target still has backups to list.
            if probe.scan {
                probed.unlisted =
                    Some(repositories::with_timeout(of_tenants, 0, self.scan(&probe, &store)).await?);
            }
            Ok::<_, BackupError>(tested?)
        };
        match probing.await {
            Ok(()) => {}
            // The leader changed; the next one asks again.
            Err(BackupError::Controllers(_)) => return,
            Err(trouble) => {
                tracing::warn!(target_uid = probe.target_uid, error = %trouble, "a backup target failed its probe");
                probed.failure = Some(trouble.probe_failure(of_tenants));
            }
        }
        self.report_or_pause(probe.target_uid, Event::Probed(probed)).await;
    }

    /// Reports every backup, and returns the number that the leader cannot list.
    async fn scan(&self, probe: &wire::Probe, store: &Store) -> Result<u32, BackupError> {
        let only = Uuid::try_parse(&probe.workspace_uid).ok();
        let mut all = BTreeMap::<_, wire::Found>::new();
        for found in backups(&store.subtree(&probe.workspace_uid)).await?.backups {
            let Some(workspace) = only.or_else(|| found.workspace()) else { continue };
            let ListedBackup { id, head, .. } = found;
            let generation = if let BackupId::Generation(generation) = id { Some(generation) } else { None };
            // The volumes of an instance share a generation. In format 1, each is listed on its own.
            let backup = all.entry((workspace, id, generation.is_none().then_some(head.volume))).or_default();
            backup.workspace_uid = workspace.to_string();
            backup.taken_unix_ms = head.taken_unix_ms;
            backup.sizes_bytes.insert(head.volume.to_string(), head.size_bytes);
            backup.record = head.record.unwrap_or_default();
            backup.generation = generation.map(|generation| wire::Generation {
                started_unix_ms: generation.started_unix_ms,
                backup_uid: generation.backup.to_string(),
            });
        }
        let mut unlisted = 0;
        for found in all.into_values() {
            match self.report(probe.target_uid.clone(), Event::Found(found)).await {
                Ok(()) => {}
                // Refused, or too large for a message.
                Err(status) if matches!(status.code(), Code::FailedPrecondition | Code::OutOfRange) => {
                    unlisted += 1
                }
                Err(status) => return Err(BackupError::Controllers(status.message().to_owned())),
            }
        }
        Ok(unlisted)
    }
}
