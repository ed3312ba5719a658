//! Creates, corrects and deletes the parts of load balancers. Every write is conditional on the version that was read.

use anyhow::bail;
use rempart_api::client::ClientError;
use rempart_api::workflow::{Batch, BatchWrite, Mode};
use rempart_api::{ErrorCode, Kind, ProblemType, ResourceView, StringMap};
use serde_json::Value;

use super::parts::{BalancerPart, is_same_spec};
use super::{CLUSTER_UID, ReconcileRound, Resource, SERVICE, SERVICE_UID};
use crate::cluster::text;
use crate::workspace::{explain, noun, unmarked};

/// Returns whether a batch was applied. It is no error that a part has changed since it was read, for example by another replica.
fn outcome(result: Result<(), ClientError>) -> anyhow::Result<bool> {
    match result {
        Ok(()) => Ok(true),
        Err(ClientError::Problem(problem)) if problem.class == ProblemType::PreconditionFailed => {
            tracing::info!("a change is postponed: {}", problem.detail);
            Ok(false)
        }
        Err(error) => bail!(explain(&error)),
    }
}

/// Like [`outcome`]. Another replica may have deleted a part since it was read.
fn outcome_of_deletion(result: Result<(), ClientError>) -> anyhow::Result<bool> {
    if result.as_ref().is_err_and(|error| error.code() == Some(ErrorCode::NotFound)) {
        Ok(false)
    } else {
        outcome(result)
    }
}

impl ReconcileRound<'_> {
    /// Returns the write that creates or corrects a part; `None` if it is as wanted.
    pub(super) fn write(
        &self,
        service: &Value,
        part: &BalancerPart,
        existing: Option<&ResourceView>,
    ) -> anyhow::Result<Option<BatchWrite>> {
        if let Some(existing) = existing {
            let corrected = || {
                self.update(
                    part.kind,
                    existing,
                    &ResourceView { spec: part.spec.clone(), ..existing.clone() },
                )
            };
            return Ok((!is_same_spec(part.kind, &existing.spec, &part.spec)).then(corrected));
        }
        if self.inventory.get(part.kind, &part.name).is_some_and(|other| other.metadata.deleted_at.is_none())
        {
            bail!(
                "The {} {} exists without the label and annotations of this cluster. Restore those, or delete it.",
                noun(part.kind.info().name),
                part.name
            );
        }
        let name = format!("{}/{}", text(service, "/metadata/namespace"), text(service, "/metadata/name"));
        let annotations = [
            (SERVICE, name.as_str()),
            (SERVICE_UID, text(service, "/metadata/uid")),
            (CLUSTER_UID, self.cluster_uid),
        ];
        let annotations: StringMap =
            annotations.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        let mut write = self.batch_write(part.kind, &part.name);
        (write.body, write.create_only) =
            (Some(self.workspace.marked(&part.name, annotations, part.spec.clone())), true);
        Ok(Some(write))
    }

    /// Deletes parts, and returns whether that is complete. A public IP that the user has pinned, protected or attached elsewhere
    /// becomes theirs instead, and must not keep its balancer alive.
    pub(super) async fn retire(&self, parts: &[Resource<'_>], pinned: &[&str]) -> anyhow::Result<bool> {
        let (public_ips, others): (Vec<Resource<'_>>, _) =
            parts.iter().partition(|(kind, _)| *kind == Kind::PublicIp);
        let deletions = others.into_iter().map(|part| self.deletion(part)).collect();
        let mut is_complete = outcome_of_deletion(self.send(deletions).await)?;
        for (kind, public_ip) in public_ips {
            if !is_complete {
                break;
            }
            let disowning = vec![self.update(kind, public_ip, &unmarked(public_ip))];
            let is_pinned = pinned.contains(&public_ip.metadata.name.as_str());
            is_complete = match self
                .send(if is_pinned { disowning.clone() } else { vec![self.deletion((kind, public_ip))] })
                .await
            {
                Err(error) if matches!(error.code(), Some(ErrorCode::Protected | ErrorCode::UsedBy)) => {
                    self.apply(disowning).await?
                }
                result => outcome_of_deletion(result)?,
            };
        }
        Ok(is_complete)
    }

    fn update(&self, kind: Kind, existing: &ResourceView, changed: &ResourceView) -> BatchWrite {
        let mut body = changed.to_body();
        rempart_api::safeguards::clear_removed(kind, &existing.to_body(), &mut body);
        let mut write = self.batch_write(kind, &changed.metadata.name);
        write.body = Some(body);
        write.if_unmodified_since = changed.metadata.resource_version;
        write
    }

    fn deletion(&self, (kind, part): Resource<'_>) -> BatchWrite {
        let mut write = self.batch_write(kind, &part.metadata.name);
        (write.delete, write.if_unmodified_since) = (true, part.metadata.resource_version);
        write
    }

    fn batch_write(&self, kind: Kind, name: &str) -> BatchWrite {
        BatchWrite {
            path: format!(
                "/providers/{}/{}",
                kind.info().provider.id(),
                self.workspace.urn(kind, name).path()
            ),
            ..BatchWrite::default()
        }
    }

    /// Applies writes, all or none, and returns whether it did.
    pub(super) async fn apply(&self, writes: Vec<BatchWrite>) -> anyhow::Result<bool> {
        outcome(self.send(writes).await)
    }

    async fn send(&self, writes: Vec<BatchWrite>) -> Result<(), ClientError> {
        if writes.is_empty() {
            return Ok(());
        }
        let batch = Batch { writes };
        for change in self.workspace.client.batch(&batch, &Mode::Run).await?.changes {
            tracing::info!(action = ?change.action, resource = %change.urn, "changed");
        }
        Ok(())
    }
}
