//! Authorisation. Denies by default; a caller outside a tenant gets the same response whether or not a resource exists.
//!
//! Access inside a tenant is decided by its owners and roles (`rempart_model`, `permissions.rs`). This module covers everything else.

use std::collections::BTreeSet;

use rempart_api::workflow::Workflow;
use rempart_api::{Kind, Urn, Verbs};
use rempart_model::{
    MemberEvent, Refusal, RefusalClass, SHARED_TENANT, Spec, State, UserEvent, VerbSet, Visibility,
    account_of, is_shared, message,
};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::Service;
use super::accounts::check_unrevoked;
use super::call::{Call, Request};
use super::error::ServiceError;
use crate::auth::Proof;

/// An authenticated caller.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Caller {
    /// The token's `sub`.
    pub subject: String,
    /// The credential that authenticated the subject.
    #[serde(default)]
    pub proof: Proof,
    /// Whether the caller is an operator and used a listener that serves operators.
    #[serde(default)]
    pub operates: bool,
    /// The client's address, if the cluster version lets the audit trail record it.
    #[serde(default)]
    pub address: Option<std::net::IpAddr>,
}

/// The result of a successful authorisation.
#[derive(Debug)]
pub(super) struct Authorisation<'a> {
    /// Whether the caller gets the operators' view of resources.
    is_operator: bool,
    /// `None` if the call needs no permission, such as signing out or reading the shared catalogue.
    capacity: Option<Capacity<'a>>,
}

/// Authorises the call.
///
/// Being an operator grants no permissions inside a tenant, and a tenant's roles grant none outside it.
pub(super) fn authorise<'a>(
    state: &State,
    caller: &Caller,
    call: &'a Call,
) -> Result<Authorisation<'a>, ServiceError> {
    check_unrevoked(state, caller)?;
    let capacity = capacity(caller, call);
    let urn = call.urn();
    let operator = caller.operates;
    let subject = caller.subject.as_str();
    let may = || state.is_allowed(subject, urn, call.verbs());
    let is_purge = matches!(call, Call::Workflow { workflow: Workflow::PurgeAccount(_), .. });
    let allowed = match urn.kind() {
        // Operators need to see the progress of a stuck resource to repair it.
        _ if operator && matches!(call, Call::Explain { .. }) => true,
        // The members of a deleted tenant can change nothing, and its deletion waits for these objects.
        _ if operator && is_purge && state.is_abandoned_account(urn) => {
            state.check_second_factor(None, &caller.proof)?;
            return Ok(Authorisation { is_operator: true, capacity });
        }
        // A trace reveals security group rules.
        _ if matches!(call, Call::Trace { .. }) => {
            may() && state.is_allowed(subject, &urn.sibling(Kind::SecurityGroup, ""), VerbSet::LIST)
        }
        // SECA: any authenticated caller may read the regions.
        Kind::Region => {
            operator
                || !call.is_write()
                || matches!(
                    call,
                    Call::SignIn { .. }
                        | Call::Session(..)
                        | Call::Login(..)
                        | Call::CarryOut { .. }
                        | Call::Batch { .. }
                )
        }
        Kind::User => {
            let is_own = subject.strip_prefix(rempart_api::user::SUBJECT_PREFIX) == Some(urn.name());
            match call {
                // Operators must never add a credential beside the user's own.
                Call::User(command) if !matches!(command.event, UserEvent::Invite { .. }) => is_own,
                Call::Get { .. } => operator || is_own,
                _ => operator,
            }
        }
        Kind::Model | Kind::PriceList => operator || !call.is_write(),
        Kind::Tenant => match call {
            Call::Member(command) => match command.event {
                MemberEvent::Onboard { .. } => operator,
                MemberEvent::Invite { .. } | MemberEvent::Remove { .. } => state.owns(urn.name(), subject),
                // The invitation's secret is the permission.
                MemberEvent::Join { .. } => true,
            },
            Call::RequireSecondFactor { .. } => state.owns(urn.name(), subject),
            _ => operator || (matches!(call, Call::Get { .. } | Call::Explain { .. }) && may()),
        },
        Kind::Session => false,
        Kind::Host
        | Kind::Migration
        | Kind::TokenRevocation
        | Kind::AddressPool
        | Kind::ProviderNetwork
        | Kind::ObjectGateway
        | Kind::BackupTarget => operator,
        _ if urn.tenant() == SHARED_TENANT => operator || (!call.is_write() && is_shared(urn.kind())),
        // Naming a digest would give access to bytes that others uploaded.
        _ if matches!(call, Call::Fill { uploaded: false, .. }) => false,
        // Members of a tenant can read the shared catalogue under their tenant's path.
        _ if urn.kind().info().verbs == Verbs::ReadOnly => {
            !call.is_write() && (state.knows(urn.tenant(), subject) || may())
        }
        Kind::Workspace | Kind::Image if matches!(call, Call::List { .. }) => {
            visible_part(state, caller, urn) != Visibility::Only(BTreeSet::new())
        }
        // Its creator becomes the workspace's admin. The planner then checks the permission for the resource itself.
        _ if matches!(call, Call::Workflow { workflow, .. } if workflow.creates_workspace()) => {
            may() || state.is_allowed(subject, &urn.sibling(Kind::Workspace, urn.workspace()), VerbSet::PUT)
        }
        _ => may(),
    };
    if !allowed {
        return Err(ServiceError::Forbidden);
    }
    // Only a caller who has the permission learns that a second factor is required.
    if let Some(capacity) = capacity {
        state.check_second_factor(capacity.tenant(), &caller.proof)?;
    }
    if let Call::RequireSecondFactor { urn, rule } = call {
        state.check_caller_complies(urn, *rule, &caller.proof)?;
    }
    for tenant in tenants_opened_by(state, call) {
        state.check_may_admit_to(tenant, &caller.proof)?;
    }
    let tenant = if matches!(call, Call::Member(_)) { urn.name() } else { urn.tenant() };
    if call.is_write() || call.is_planned() {
        check_not_suspended(state, tenant)?;
    }
    // An operator without a required second factor sees their own tenants as any other member does.
    let is_operator = operator && state.check_second_factor(None, &caller.proof).is_ok();
    Ok(Authorisation { is_operator, capacity })
}

/// Returns the tenants to which an operator's call can give someone access: as a new owner, or with the account of a member.
fn tenants_opened_by<'a>(state: &'a State, call: &'a Call) -> Vec<&'a str> {
    match call {
        Call::Put { urn, body, .. } => match &body.spec {
            Spec::Tenant(spec) if spec.owners.iter().any(|owner| !state.owns(urn.name(), owner)) => {
                vec![urn.name()]
            }
            _ => Vec::new(),
        },
        Call::User(command) if matches!(command.event, UserEvent::Invite { .. }) => {
            state.tenants_of_user(&command.urn).map(Urn::name).collect()
        }
        _ => Vec::new(),
    }
}

/// The capacity in which a caller makes an authorised call. It decides which rule on second factors applies.
#[derive(Debug, Clone, Copy)]
enum Capacity<'a> {
    Operator,
    Member(&'a str),
}

impl<'a> Capacity<'a> {
    fn tenant(self) -> Option<&'a str> {
        match self {
            Capacity::Operator => None,
            Capacity::Member(tenant) => Some(tenant),
        }
    }
}

fn capacity<'a>(caller: &Caller, call: &'a Call) -> Option<Capacity<'a>> {
    let urn = call.urn();
    let is_operators_call = match call {
        Call::Member(command) => matches!(command.event, MemberEvent::Onboard { .. }),
        Call::RequireSecondFactor { .. } => urn.kind() == Kind::Region,
        Call::Explain { .. } => true,
        // The writes of a batch are authorised one by one.
        Call::SignIn { .. }
        | Call::Session(..)
        | Call::Login(..)
        | Call::CarryOut { .. }
        | Call::Batch { .. } => return None,
        // A browser reads the region to check its session.
        _ if urn.kind() == Kind::Region && !call.is_write() => return None,
        _ => ["", SHARED_TENANT].contains(&urn.tenant()),
    };
    match urn.kind() {
        _ if caller.operates && is_operators_call => Some(Capacity::Operator),
        Kind::Tenant => Some(Capacity::Member(urn.name())),
        _ if ["", SHARED_TENANT].contains(&urn.tenant()) => None,
        _ => Some(Capacity::Member(urn.tenant())),
    }
}

/// Refuses to delete an account that the setting `operators` names, or its tenant. The next account of that name would be an operator.
fn check_no_operator_deleted(operators: &[String], call: &Call) -> Result<(), ServiceError> {
    if !matches!(call, Call::Delete { .. } | Call::Workflow { workflow: Workflow::Delete(_), .. }) {
        return Ok(());
    }
    let is_deleted = |account: Urn| account == *call.urn() || account.parent().as_ref() == Some(call.urn());
    match operators.iter().find(|operator| account_of(operator).is_some_and(is_deleted)) {
        None => Ok(()),
        Some(operator) => Err(ServiceError::Refused(Refusal::new(
            RefusalClass::Conflict,
            message!(
                "account.operator",
                "{operator} is an operator; remove it from the setting operators of every controller first"
            ),
        ))),
    }
}

pub(super) fn check_not_suspended(state: &State, tenant: &str) -> Result<(), ServiceError> {
    if state.is_suspended(tenant) {
        return Err(ServiceError::Refused(Refusal::new(
            RefusalClass::Forbidden,
            message!(
                "request.tenant-suspended",
                "tenant {tenant} is suspended: it is read-only until the operator lifts the suspension"
            ),
        )));
    }
    Ok(())
}

/// Returns the part of a collection visible to a caller who may list it. Only workspaces and images are filtered.
pub(super) fn visible_part(state: &State, caller: &Caller, from: &Urn) -> Visibility {
    match from.kind() {
        _ if from.tenant() == SHARED_TENANT => Visibility::All,
        Kind::Workspace => state.visible_workspaces(&caller.subject, from.tenant()),
        Kind::Image => state.visible_images(&caller.subject, from.tenant()),
        _ => Visibility::All,
    }
}

impl Service {
    /// Like [`authorise`], with the checks that need the settings. Notes the use of the caller's permissions, and returns
    /// whether they get the operators' view.
    pub(super) fn authorise_call(
        &self,
        state: &State,
        caller: &Caller,
        call: &Call,
    ) -> Result<bool, ServiceError> {
        let Authorisation { is_operator, capacity } = authorise(state, caller, call)?;
        check_no_operator_deleted(&self.inner.settings.operators, call)?;
        if let Some(capacity) = capacity {
            self.note_use(state, caller, capacity.tenant());
        }
        Ok(is_operator)
    }

    /// Checks that `caller` is authorised for `call`, without executing it.
    ///
    /// # Errors
    /// [`ServiceError::Forbidden`], or a fault.
    pub async fn check_right(&self, id: Uuid, caller: Caller, call: Call) -> Result<(), ServiceError> {
        self.catch_up_or_refuse().await?;
        let request = Request::new(id, caller, call);
        self.authorise(&self.inner.replica.state(), &request).map(|_| ())
    }

    /// Re-checks an earlier authorisation against this replica's local State.
    ///
    /// # Errors
    /// [`ServiceError::Forbidden`], or [`ServiceError::Revoked`].
    pub fn reauthorise(&self, caller: &Caller, call: &Call) -> Result<(), ServiceError> {
        let state = self.inner.replica.state();
        authorise(&state, caller, call).map(drop)
    }
}

#[cfg(test)]
mod tests;
