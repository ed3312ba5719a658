//! Rules for tenants and workspace quotas.

use std::collections::BTreeMap;

use rempart_api::Urn;
use rempart_api::tenancy::{Countable, TenantSpec, WorkspaceQuotaSpec};

use super::grants::account_of;
use crate::core::object::{Detail, Object, TenantDetail};
use crate::core::refusal::{Faults as _, FieldError, Refusal};
use crate::core::spec::{
    Admission, Admitted, SpecRules, StatusFields, check_text, max_subject_length, without,
};
use crate::core::state::provider_networks::granted_tenants;
use crate::core::state::{SHARED_TENANT, State};
use crate::core::tx::{ObjectChange, Tx};
use crate::core::version::ClusterVersion;

/// Maximum length of a tenant's subject allowlist.
const MAX_SUBJECTS: usize = 1024;
/// The number of resources that a new tenant may have, unless its quota says otherwise.
const DEFAULT_RESOURCES: u64 = 20_000;

impl SpecRules for TenantSpec {
    without!(zone, usage, meters, explain);

    fn check(&self, state: &State, faults: &mut Vec<FieldError>) {
        if self.owners.is_empty() || self.owners.len() > 256 {
            faults.add(
                "/spec/owners",
                message!("role.subject-count", "must have 1 to 256 subjects; got {}", self.owners.len()),
            );
        }
        for (position, owner) in self.owners.iter().enumerate() {
            check_text(faults, format!("/spec/owners/{position}"), owner, max_subject_length(state));
        }
        let subjects = self.subjects.as_deref().unwrap_or_default();
        if subjects.len() > MAX_SUBJECTS {
            let why = message!(
                "role.too-many-subjects",
                "must have at most {MAX_SUBJECTS} subjects; got {}",
                subjects.len()
            );
            faults.add("/spec/subjects", why);
        }
        for (position, subject) in subjects.iter().enumerate() {
            check_text(faults, format!("/spec/subjects/{position}"), subject, max_subject_length(state));
        }
    }

    fn admit(&self, tx: &mut Tx, mut object: Object, put: Admission<'_, Self>) -> Admitted {
        let has_defaults = tx.state.core.version >= ClusterVersion::WITH_DEFAULT_QUOTA;
        if has_defaults && put.old.is_none() && object.urn.name() != SHARED_TENANT {
            let default_quota = [(Countable::Resources, DEFAULT_RESOURCES)].into();
            object.detail =
                Detail::Tenant(Box::new(TenantDetail { default_quota, ..TenantDetail::default() }));
        }
        // Grants name their tenants, so a new tenant would inherit those of a deleted one.
        if let Some(offer) = tx.state.provider_offers(object.urn.name()).next().filter(|_| put.old.is_none())
        {
            return Err(Refusal::conflict(message!(
                "tenant.earlier-grant",
                "provider network {} still has a grant for an earlier tenant of this name; remove that grant first",
                offer.name
            )));
        }
        if tx.state.core.version >= ClusterVersion::WITH_REVOKED_GRANTS {
            check_new_owners(&tx.state, object.urn.name(), &self.owners, put.old)?;
        }
        if put.old.is_none_or(|old| old.owners != self.owners) {
            tx.state.check_an_owner_can_sign_in(object.urn.name(), &self.owners)?;
        }
        Ok(put.activate(tx, object))
    }

    fn status(&self, state: &State, object: &Object, fields: &mut StatusFields) {
        add_usage(state, object.urn.name(), "", fields);
        fields.set_list("providerNetworks", state.provider_offers(object.urn.name()));
    }

    fn dependents(_state: &State, change: &ObjectChange) -> Vec<Urn> {
        change.versions_of_spec().flat_map(granted_tenants).collect()
    }
}

/// Refuses new owners whose accounts do not exist, because whoever gets such a name later would own the tenant.
fn check_new_owners(
    state: &State,
    tenant: &str,
    owners: &[String],
    old: Option<&TenantSpec>,
) -> Result<(), Refusal> {
    let mut faults = Vec::new();
    for (position, owner) in owners.iter().enumerate() {
        let Some(account) = account_of(owner) else { continue };
        let is_new = old.is_none_or(|old| !old.owners.contains(owner));
        // Only an owner can create a service account that owns its own tenant.
        if is_new && account.tenant() != tenant && state.get(&account).is_none() {
            let why = message!("tenant.unknown-owner", "{owner} has no account; create the account first");
            faults.add(format!("/spec/owners/{position}"), why);
        }
    }
    faults.into_result()
}

impl SpecRules for WorkspaceQuotaSpec {
    without!(check, zone, admit, usage, meters, explain, dependents);

    fn status(&self, state: &State, object: &Object, fields: &mut StatusFields) {
        add_usage(state, object.urn.tenant(), object.urn.name(), fields);
    }
}

fn add_usage(state: &State, tenant: &str, workspace: &str, fields: &mut StatusFields) {
    let (extended, usage): (BTreeMap<_, _>, _) =
        state.usage(tenant, workspace).into_iter().partition(|(item, _)| item.is_extended());
    fields.set("usage", usage);
    fields.set_some("extendedUsage", Some(extended).filter(|items| !items.is_empty()));
}
