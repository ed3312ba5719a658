//! DELETE: checks that nothing needs the resource, and marks it. `Tx::finish_deletion` removes it.

use rempart_api::{ErrorCode, Kind, Phase, Urn};

use crate::compute::Mobility as _;
use crate::core::answer::{Answer, Outcome};
use crate::core::command::DeleteCommand;
use crate::core::conflicts::Operation;
use crate::core::object::Detail;
use crate::core::refusal::{MAX_LISTED, Refusal, list_names};
use crate::core::tx::{Deletion, Tx, check_version};
use crate::iam::escalation::check_no_system_role;

impl Deletion for Tx {
    fn delete_resource(&mut self, urn: Urn) -> Outcome {
        self.delete(&DeleteCommand { urn, if_unmodified_since: None })
    }
}

impl Tx {
    pub(crate) fn delete(&mut self, delete: &DeleteCommand) -> Outcome {
        check_no_system_role(&delete.urn)?;
        let old = self.expect(&delete.urn)?;
        if old.is_deleting() {
            return Ok(Answer::Accepted);
        }
        check_version(&old, delete.if_unmodified_since)?;
        self.check_tenant_deletable(&delete.urn, &old.spec)?;
        let live = self.state.children.get(&delete.urn).map_or(0, |children| children.live);
        // Deleting a tenant cascades; other parents must be emptied explicitly.
        if live > 0 && delete.urn.kind() != Kind::Tenant {
            let noun = if live == 1 { "resource" } else { "resources" };
            return Err(Refusal::conflict(message!(
                "resource.not-empty",
                "{} still contains {live} {noun}; delete its contents first: {}",
                delete.urn,
                list_names(self.live_children(&delete.urn))
            )));
        }
        let operation = deletion_of(delete.urn.kind());
        operation.map_or(Ok(()), |operation| self.state.check_conflicts(operation, &old))?;
        let referrers = self.state.referrers(&delete.urn).filter(|user| self.state.prevents_deletion(user));
        let mut users: Vec<Urn> = Vec::new();
        for user in referrers.take(MAX_LISTED + 1) {
            // A managed part cannot be deleted by itself.
            let named =
                user.manager().filter(|manager| self.manager.as_ref() != Some(*manager)).unwrap_or(&user.urn);
            if !users.contains(named) {
                users.push(named.clone());
            }
        }
        if !users.is_empty() {
            return Err(Refusal::conflict(message!(
                "resource.in-use",
                "{} is used by {}; delete or update the dependent resources first",
                delete.urn,
                list_names(users.iter().map(Urn::to_string))
            ))
            .with_code(ErrorCode::UsedBy, users));
        }
        old.spec.rules().check_deletion(self, &old)?;
        self.keep_tokens_revoked(&delete.urn);
        let mut object = (*old).clone();
        object.deleted_at = Some(self.now);
        object.count_request(self.now);
        match &mut object.detail {
            Detail::Instance(instance) => {
                instance.work.change(object.resource_version);
                instance.power.on = false;
                instance.pending = None;
            }
            Detail::Volume(volume) => volume.work.change(object.resource_version),
            Detail::Backup(backup) => self.admit_backup_deletion(backup),
            Detail::Host(host) if !host.is_revoked() => self.begin_ceph_revocation(delete.urn.name(), host),
            Detail::Image(image) => {
                if let Some(volume) = image.source.take() {
                    self.end_capture(volume, object.uid);
                }
            }
            _ => {}
        }
        object.status.enter(Phase::Deleting, self.now);
        self.write_and_notify_host(object);
        if let Some(operation) = operation {
            self.supersede_migration(operation, &delete.urn, "the resource was deleted");
        }
        for urn in old.pending_volumes().cloned() {
            // The rebuild is abandoned, and no guest has used its new volume.
            let _ = self.delete_unless_protected(&DeleteCommand { urn, if_unmodified_since: None });
        }
        self.update_last_backup_times(&old);
        self.rebase_dependants(&old);
        // Removing a snapshot from this volume needs its key, which may be lost or destroyed.
        if matches!(&old.detail, Detail::Volume(volume) if volume.customer_key.is_some() || volume.workspace_key.is_some())
        {
            self.forget_snapshots_of(&delete.urn);
        }
        self.forget_erased_members(&old);
        self.finish_deletion(&delete.urn);
        self.revoke_grants(&delete.urn);
        if matches!(delete.urn.kind(), Kind::BackupTarget | Kind::BackupBucket) {
            self.abandon_target(&delete.urn);
        }
        if delete.urn.kind() == Kind::ObjectGateway {
            self.forget_accounts();
        }
        Ok(Answer::Accepted)
    }

    /// Returns some names of the live children of `parent`. Inspects only the first hundred of each kind.
    fn live_children<'a>(&'a self, parent: &'a Urn) -> impl Iterator<Item = String> + 'a {
        let (tenant, workspace, name) = (parent.tenant(), parent.workspace(), parent.name());
        let first = move |kind| match parent.kind() {
            Kind::Tenant => Urn::in_tenant(kind, name, ""),
            Kind::Workspace => Urn::in_workspace(kind, tenant, name, ""),
            _ => Urn::in_network(kind, tenant, workspace, name, ""),
        };
        let collections = Kind::table().iter().map(move |row| first(row.kind));
        let collections = collections.filter(|first| first.parent().as_ref() == Some(parent));
        collections.flat_map(|first| {
            let some = self.state.collection(&first).take(100);
            let some = some.filter(|child| !child.is_deleting() && child.manager().is_none());
            some.take(MAX_LISTED + 1).map(|child| child.urn.to_string()).collect::<Vec<_>>()
        })
    }
}

/// Returns the row in the table of conflicts for the deletion of a resource; `None` for kinds without activities.
fn deletion_of(kind: Kind) -> Option<Operation> {
    match kind {
        Kind::Instance => Some(Operation::DeleteInstance),
        Kind::BlockStorage => Some(Operation::DeleteVolume),
        Kind::Snapshot => Some(Operation::DeleteSnapshot),
        Kind::Backup => Some(Operation::DeleteBackup),
        _ => None,
    }
}
