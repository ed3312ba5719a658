//! The recovery kit, and backups to the backup targets, over HTTP (`rempart_api::recovery`). Operators only.

use rempart_model::{ClusterVersion, RecoveryCommand};

use super::cluster::change;
use super::middleware::{HttpRequest, HttpResult, RequestContext};
use super::{operator, uncached};
use crate::service::{ClusterCall, Fault, ServiceError};

/// Returns the kit only after the audit trail has recorded who receives it.
pub(super) async fn fetch_kit(context: RequestContext, request: HttpRequest) -> HttpResult {
    let caller = operator(&context, request.headers()).await?;
    let state = context.settings.service.sync_as_operator(&caller).await?;
    state.check_version(ClusterVersion::WITH_RECOVERY).map_err(ServiceError::from)?;
    let kit = context.settings.kits.kit(&state);
    let kit = kit.map_err(|status| ServiceError::Fault(Fault::Internal(status.message().to_owned())))?;
    let targets = state.backup_targets().map(|(target, spec)| (target.uid, spec.clone())).collect();
    change(&context, caller, ClusterCall::Recovery(Box::new(RecoveryCommand::FetchKit(targets)))).await?;
    Ok(uncached(kit.to_file()))
}

pub(super) async fn start_backups(context: RequestContext, request: HttpRequest) -> HttpResult {
    let caller = operator(&context, request.headers()).await?;
    let state = context.settings.service.sync_as_operator(&caller).await?;
    state.check_version(ClusterVersion::WITH_RECOVERY).map_err(ServiceError::from)?;
    change(&context, caller, ClusterCall::Recovery(Box::new(RecoveryCommand::RequestBackup))).await
}
