//! Operator commands for orphans, and for resources whose host will not come back.
//!
//! Invariants: an order never touches an object that has a resource, that its host has not reported, or that a running guest has
//! open. A deletion completes only on the host's confirmation, unless the host is revoked and an operator releases the object.

use rempart_api::fleet::{Leftover, LeftoverPart};
use rempart_api::{Kind, Urn};
use uuid::Uuid;

use crate::core::answer::{Answer, Outcome};
use crate::core::command::{OrphanAction, OrphanCommand, ReleaseCommand};
use crate::core::object::{Detail, HostDetail};
use crate::core::refusal::{Refusal, RefusalClass};
use crate::core::tx::Tx;

/// Maximum number of pending orders per host.
const MAX_ORDERS: usize = 64;

impl Tx {
    pub(crate) fn order_orphan(&mut self, command: &OrphanCommand) -> Outcome {
        let host = &command.host;
        // A removal touches only quarantined files, which no resource uses.
        let is_harmless = command.action == OrphanAction::Remove
            && self.state.core.version >= crate::core::version::ClusterVersion::WITH_RECOVERY_UNDO;
        if let Some(object) =
            self.state.by_uid(command.uid).filter(|object| !is_harmless && !self.state.has_left(object, host))
        {
            return Err(Refusal::conflict(format!(
                "{} on {host} belongs to {}; to remove it, have that resource deleted",
                command.uid, object.urn
            )));
        }
        let mut object = (*self.expect(&Urn::global(Kind::Host, host))?).clone();
        let Detail::Host(detail) = &mut object.detail else {
            return Err(Refusal::conflict(format!("{host} is not a host")));
        };
        check_order(detail, command)?;
        if detail.orders.insert(command.uid, command.action) != Some(command.action) {
            self.write(object);
        }
        Ok(Answer::Accepted)
    }

    /// Completes a deletion on an operator's confirmation, in place of the revoked host's.
    pub(crate) fn release_from_host(&mut self, command: &ReleaseCommand) -> Outcome {
        let ReleaseCommand { host, uid } = command;
        let object = self.state.by_uid(*uid);
        let object = object.filter(|object| object.is_on_host(host));
        let Some(mut object) = object.map(|object| (**object).clone()) else {
            let message = format!("no resource with uid {uid} is bound to host {host}");
            return Err(Refusal::new(RefusalClass::NotFound, message));
        };
        if self.state.host_identity(host).is_none_or(|identity| identity.revoked_at.is_none()) {
            return Err(Refusal::conflict(format!(
                "host {host} is not revoked and may still confirm the deletion; if it will not come back, revoke it first"
            )));
        }
        let urn = object.urn.clone();
        if !object.is_deleting() {
            return Err(Refusal::conflict(format!("{urn} is not being deleted; have it deleted first")));
        }
        self.forget_snapshots_of(&urn);
        if self.state.referrers(&urn).next().is_some() {
            return Err(Refusal::conflict(format!(
                "{urn} is still referenced; release the resources that use it first"
            )));
        }
        if let Some(work) = object.work_mut() {
            work.unbind();
        }
        self.write(object);
        self.finish_deletion(&urn);
        Ok(Answer::Accepted)
    }
}

fn check_order(detail: &HostDetail, command: &OrphanCommand) -> Result<(), Refusal> {
    let OrphanCommand { host, uid, action } = command;
    let Some(left) = detail.report.leftovers.iter().find(|left| left.uid == *uid) else {
        let message = format!("host {host} has not reported an orphan with uid {uid}");
        return Err(Refusal::new(RefusalClass::NotFound, message));
    };
    if left.running {
        let why = if left.trouble.is_empty() { "its domain is running" } else { &left.trouble };
        return Err(Refusal::conflict(format!(
            "{uid} on {host} is in use: {why}; adopt the guest (rempart fleet orphans --adopt), or shut it down on the host \
             first (virsh shutdown)"
        )));
    }
    if !is_open(std::slice::from_ref(left), *uid, *action) {
        return Err(Refusal::conflict(match action {
            OrphanAction::Quarantine => format!("host {host} has already quarantined all files of {uid}"),
            OrphanAction::Remove => {
                format!("{uid} is not quarantined on {host}; quarantine it first")
            }
        }));
    }
    if detail.orders.len() >= MAX_ORDERS && !detail.orders.contains_key(uid) {
        return Err(Refusal::conflict(format!(
            "host {host} already has {MAX_ORDERS} pending orphan actions; try again when it has completed them"
        )));
    }
    Ok(())
}

/// Returns whether an order is still pending.
pub(crate) fn is_open(leftovers: &[Leftover], uid: Uuid, action: OrphanAction) -> bool {
    let mut parts = leftovers.iter().filter(|left| left.uid == uid).flat_map(|left| &left.parts);
    parts.any(|part| (*part == LeftoverPart::Quarantined) == (action == OrphanAction::Remove))
}
