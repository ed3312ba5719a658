//! Resources that are replaced under the same name. Their `id` is unchanged, so Terraform cannot distinguish old from new.
//!
//! Invariants: a resource that blocks the deletion of a replaced one is replaced with it, and the plan shows this; such a cascade
//! never replaces a resource that holds data; an apply never deletes a resource that it has itself put into the state; a name
//! belongs to one block of the configuration.
//!
//! Terraform's calls during a plan, for dependencies before their dependents:
//!
//! ```text
//!   new                                 plan without a prior state
//!   existing              read          plan with it
//!   replaced              read          plan with it, then without, and with the private data of the first plan
//!   tainted               read          plan without
//!   removed               read          plan to delete
//!   renamed, not moved    as one that is removed and one that is new, in any order
//! ```

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use parking_lot::Mutex;
use rempart_api::client::Client;
use rempart_api::workflow::{Batch, BatchWrite, Mode};
use rempart_api::{Kind, Reference, Scope, Urn};
use tokio::sync::OwnedMutexGuard;

use crate::conflict::Conflict;
use crate::diagnostics::{at, error, full_name, path, warning};
use crate::kinds::Resource;
use crate::plan::{Plan, urn_of};
use crate::protection::is_protected;
use crate::protocol::Diagnostic;
use crate::value::{Object, Value};

/// Returns the attributes whose references block deletion on the server, each with the kind held.
fn holds(resource: &Resource) -> impl Iterator<Item = (&str, Kind)> {
    let network = (resource.kind.info().scope == Scope::Network).then_some(("network", Kind::Network));
    resource.spec.iter().filter_map(|one| Some((one.name.as_str(), one.held_kind()?))).chain(network)
}

/// Suffix of the private data of a plan with a prior state. It distinguishes the second plan of a replacement from the plan of
/// another block.
pub const PLANNED: &[u8] = b"+planned";

/// Strips [`PLANNED`] from private data, and returns whether it was present.
pub fn unmark(private: &mut Vec<u8>) -> bool {
    let is_marked = private.ends_with(PLANNED);
    if is_marked {
        private.truncate(private.len() - PLANNED.len());
    }
    is_marked
}

/// The names that this Terraform run has planned and created.
#[derive(Debug, Default)]
pub struct Replacements(Mutex<PlannedNames>);

#[derive(Debug, Default)]
struct PlannedNames {
    existing: HashSet<Urn>,
    /// Existing resources that have deletion protection.
    protected: HashSet<Urn>,
    replaced: HashSet<Urn>,
    /// Resources whose replacement cascades to others.
    cascading: HashSet<Urn>,
    /// Planned names, each with whether its block already has that name.
    planned: HashMap<Urn, bool>,
    claims: HashMap<Urn, Arc<tokio::sync::Mutex<Claim>>>,
}

impl PlannedNames {
    fn record_existing(&mut self, urn: Urn, state: &Object) {
        if is_protected(state) {
            self.protected.insert(urn.clone());
        } else {
            self.protected.remove(&urn);
        }
        self.existing.insert(urn);
    }
}

/// The action that an apply has taken under a name.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub enum Claim {
    /// Nothing yet.
    #[default]
    Free,
    /// The apply created the resource.
    Created,
    /// The apply adopted a resource that an earlier apply of the same configuration created.
    Adopted,
}

impl Replacements {
    /// Records that a resource is in the state and on the server.
    pub fn record_existing(&self, urn: Urn, state: &Object) {
        self.0.lock().record_existing(urn, state);
    }

    /// Records a permanent deletion, so that a new block with the same name does not count as a replacement.
    ///
    /// # Errors
    /// When cascading replacements have already been planned for the resource.
    pub fn record_deletion(&self, urn: &Urn) -> Result<(), Diagnostic> {
        let mut names = self.0.lock();
        names.existing.remove(urn);
        names.replaced.remove(urn);
        if names.cascading.contains(urn) {
            let summary = format!("One block deletes {}, and another creates it", full_name(urn));
            return Err(error(summary, "To rename a resource block, use a moved block."));
        }
        Ok(())
    }

    /// Records the planned name of a block. Called once for each block.
    ///
    /// # Errors
    /// When one block has the name and another is planned to get it. The apply would use one resource for both.
    pub fn record_name(
        &self,
        resource: &Resource,
        prior: Option<&Object>,
        plan: &Plan,
    ) -> Result<(), Diagnostic> {
        let Some(urn) = urn_of(resource, &plan.state) else { return Ok(()) };
        let has_it = prior.and_then(|prior| urn_of(resource, prior)).as_ref() == Some(&urn);
        if *self.0.lock().planned.entry(urn.clone()).or_insert(has_it) == has_it {
            Ok(())
        } else {
            Err(duplicate_name(&urn))
        }
    }

    /// Returns whether the resource is planned to be deleted and recreated.
    pub fn is_replaced(&self, urn: &Urn) -> bool {
        self.0.lock().replaced.contains(urn)
    }

    /// Returns whether an existing resource has deletion protection.
    pub fn is_protected(&self, urn: &Urn) -> bool {
        self.0.lock().protected.contains(urn)
    }

    /// Returns whether a block has been planned with this name.
    pub fn is_planned(&self, urn: &Urn) -> bool {
        self.0.lock().planned.contains_key(urn)
    }

    /// Makes `plan` a replacement if the resource holds one that is replaced, and returns a warning with the reason.
    pub fn cascade(
        &self,
        resource: &Resource,
        prior: Option<&Object>,
        plan: &mut Plan,
    ) -> Option<Diagnostic> {
        let urn = urn_of(resource, prior.unwrap_or(&plan.state))?;
        let mut names = self.0.lock();
        let Some(prior) = prior else {
            if names.existing.contains(&urn) {
                names.replaced.insert(urn);
            }
            return None;
        };
        names.record_existing(urn.clone(), prior);
        if !plan.replacing.is_empty() {
            return None;
        }
        let replaced = |name: &str, kind: Kind| {
            let referenced = references(prior.get(name)?).into_iter();
            let mut all = referenced.filter_map(|text| Reference::new(text).resolve(kind, &urn, "").ok());
            all.find(|held| names.replaced.contains(held))
        };
        // Warn here, not in the gateway's plan: Terraform hides the warnings of a replacement's second plan.
        if let Some(gateway) = replaced("routes", Kind::InternetGateway) {
            let detail = format!(
                "Routes of {} point to it, and a gateway cannot be deleted while a public address depends on it. First remove \
                 public_ip_refs from the NICs behind it, in a separate apply.",
                full_name(&urn)
            );
            return Some(warning(format!("Replacing {} may fail", full_name(&gateway)), detail));
        }
        let held = holds(resource).find_map(|(name, kind)| replaced(name, kind))?;
        names.cascading.insert(held.clone());
        // Terraform honours a forced replacement only on an attribute that changes.
        plan.state.insert("state".to_owned(), Value::Unknown);
        plan.replacing.push(path(&["state"]));
        let summary = format!("{} will also be replaced", full_name(&urn));
        Some(warning(
            summary,
            format!("It uses {}, which cannot be replaced while it is in use.", full_name(&held)),
        ))
    }

    /// Acquires the lock for creating or deleting under a name.
    pub async fn claim(&self, urn: Urn) -> OwnedMutexGuard<Claim> {
        let claim = {
            let mut names = self.0.lock();
            // The planning records for this name are now obsolete.
            names.planned.remove(&urn);
            names.existing.remove(&urn);
            names.claims.entry(urn).or_default().clone()
        };
        claim.lock_owned().await
    }
}

/// Returns the error for two blocks with the same resource name.
pub fn duplicate_name(urn: &Urn) -> Diagnostic {
    let detail = "Give each a unique name; with count or for_each, include count.index or each.key in it.";
    at("name", error(format!("The configuration defines {} twice", full_name(urn)), detail))
}

/// Checks that a volume can be replaced. Its instance is deleted first, and must not be lost to a replacement that then fails.
///
/// # Errors
/// When the volume has snapshots, even if the same plan deletes them: they are planned after the volume.
pub async fn check_snapshots(client: &Client, volume: &Urn) -> Result<(), Diagnostic> {
    let summary = format!("Cannot replace {}", full_name(volume));
    let deletion = BatchWrite { path: format!("/providers/{volume}"), delete: true, ..BatchWrite::default() };
    let mut batch = Batch::default();
    batch.writes.push(deletion);
    let users = match client.batch(&batch, &Mode::DryRun).await {
        Ok(_) => Ok(Vec::new()),
        Err(failure) => Conflict::from_error(&failure).map(Conflict::users).ok_or(failure),
    };
    let users = match users {
        Ok(users) => users,
        // Missing permissions are left to the apply, which may grant them.
        Err(failure) if matches!(failure.status(), Some(403 | 404)) => return Ok(()),
        Err(failure) => return Err(error(summary, failure.to_string())),
    };
    let names: Vec<&str> = users.iter().filter(|user| user.kind() == Kind::Snapshot).map(Urn::name).collect();
    if names.is_empty() {
        return Ok(());
    }
    let detail = format!(
        "A volume cannot be deleted while it has snapshots: {}. Delete them first, in a separate apply or with: rempart delete \
         snapshot NAME",
        names.join(", ")
    );
    Err(error(summary, detail))
}

fn references(value: &Value) -> Vec<&str> {
    match value {
        Value::List(all) => all.iter().flat_map(references).collect(),
        Value::Object(one) => {
            one.get("device_ref").or_else(|| one.get("target_ref")).map(references).unwrap_or_default()
        }
        other => other.text().into_iter().collect(),
    }
}

/// A cascade replaces the holder, so no kind in this list may hold data.
#[test]
fn holds_are_derived_from_the_schemas() {
    let all = crate::kinds::RESOURCES
        .iter()
        .flat_map(|resource| holds(resource).map(|(name, kind)| format!("{} {name} {kind}", resource.kind)));
    let mut all: Vec<_> = all.collect();
    all.sort_unstable();
    let expected = [
        "instance additional_nic_refs nic",
        "instance boot_volume block-storage",
        "instance data_volumes block-storage",
        "instance primary_nic_ref nic",
        "instance security_group_ref security-group",
        "internet-nat-gateway-instance nic_ref nic",
        "internet-nat-gateway-instance public_ip_ref public-ip",
        "internet-nat-gateway-instance security_group_ref security-group",
        "model-endpoint subnet_ref subnet",
        "network-load-balancer nic_ref nic",
        "network-load-balancer security_group_ref security-group",
        "nic public_ip_refs public-ip",
        "nic security_group_refs security-group",
        "nic subnet_ref subnet",
        "routing-table network network",
        "subnet network network",
    ];
    assert_eq!(all, expected);
}
