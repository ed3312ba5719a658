//! Resources that are replaced under the same name. Their `id` stays, so Terraform cannot tell the old one from the new.
//!
//! What always holds: what keeps a replaced resource from being deleted is replaced with it, and the plan says so; nothing that holds data
//! is ever replaced for the sake of another; what an apply has put into the state is not deleted by the same apply.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rempart_api::{Kind, Reference, Urn};
use tokio::sync::OwnedMutexGuard;

use crate::diagnostics::{full_name, path, warning};
use crate::kinds::Resource;
use crate::plan::{Plan, urn_of};
use crate::protocol::Diagnostic;
use crate::value::{Object, Value};

/// Who holds on to what, and by which attribute: the server deletes nothing that is held.
const HOLDS: [(Kind, &str, Kind); 10] = [
    (Kind::Instance, "boot_volume", Kind::BlockStorage),
    (Kind::Instance, "data_volumes", Kind::BlockStorage),
    (Kind::Instance, "primary_nic_ref", Kind::Nic),
    (Kind::Instance, "additional_nic_refs", Kind::Nic),
    (Kind::Instance, "security_group_ref", Kind::SecurityGroup),
    (Kind::Nic, "subnet_ref", Kind::Subnet),
    (Kind::Nic, "public_ip_refs", Kind::PublicIp),
    (Kind::Nic, "security_group_refs", Kind::SecurityGroup),
    (Kind::Subnet, "network", Kind::Network),
    (Kind::RouteTable, "network", Kind::Network),
];

/// What this run of Terraform has planned and made.
#[derive(Debug, Default)]
pub struct Replacements(Mutex<Seen>);

#[derive(Debug, Default)]
struct Seen {
    existing: HashSet<Urn>,
    replaced: HashSet<Urn>,
    claims: HashMap<Urn, Arc<tokio::sync::Mutex<Claim>>>,
}

/// What an apply has done under a name.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub enum Claim {
    /// Nothing yet.
    #[default]
    Free,
    /// It has created it.
    Created,
    /// It was to create it, and found what an earlier apply of the same configuration had made.
    Adopted,
}

impl Replacements {
    fn seen(&self) -> MutexGuard<'_, Seen> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Makes `plan` a replacement if the resource holds one that is replaced, and says why.
    ///
    /// Terraform plans what is referred to first, and plans a replacement twice: with its prior state, and then without.
    pub fn follow(&self, resource: &Resource, prior: Option<&Object>, plan: &mut Plan) -> Option<Diagnostic> {
        let urn = urn_of(resource, prior.unwrap_or(&plan.state))?;
        let mut seen = self.seen();
        let Some(prior) = prior else {
            if seen.existing.contains(&urn) {
                seen.replaced.insert(urn);
            }
            return None;
        };
        seen.existing.insert(urn.clone());
        if !plan.replacing.is_empty() {
            return None;
        }
        let held =
            HOLDS.iter().filter(|(holder, ..)| *holder == resource.kind).find_map(|(_, name, kind)| {
                let named = references(prior.get(*name)?).into_iter();
                let mut all = named.filter_map(|text| Reference::new(text).resolve(*kind, &urn, "").ok());
                all.find(|held| seen.replaced.contains(held))
            })?;
        // Terraform replaces for an attribute that changes only.
        plan.state.insert("state".to_owned(), Value::Unknown);
        plan.replacing.push(path(&["state"]));
        let summary = format!("{} is replaced, too", full_name(&urn));
        Some(warning(
            summary,
            format!("It uses {}, which cannot be replaced while it is in use.", full_name(&held)),
        ))
    }

    /// The turn to create or delete under a name.
    pub async fn claim(&self, urn: Urn) -> OwnedMutexGuard<Claim> {
        let claim = self.seen().claims.entry(urn).or_default().clone();
        claim.lock_owned().await
    }
}

fn references(value: &Value) -> Vec<&str> {
    match value {
        Value::List(all) => all.iter().flat_map(references).collect(),
        Value::Object(volume) => volume.get("device_ref").map(references).unwrap_or_default(),
        other => other.text().into_iter().collect(),
    }
}
