//! The default SKU of each kind, which clients use when the user names none.
//!
//! The choice is stored in `Core`, not derived, so it moves only when an operator marks another SKU or deletes the default. A
//! tenant's own catalogue may have a default that overrides the shared one. From cluster version 4 on, every tenant that sees a
//! SKU of some kind has a default of that kind; before, `Core` has none.

use std::collections::BTreeSet;
use std::sync::Arc;

use rempart_api::sku::DEFAULT;
use rempart_api::{Kind, StringMap, Urn};

use super::command::PutCommand;
use super::object::Object;
use super::refusal::FieldError;
use super::spec::Spec;
use super::state::{SHARED_TENANT, State, canonical_tenant};
use super::tx::Tx;
use super::version::ClusterVersion;

impl State {
    /// Returns whether this cluster records default SKUs, and `kind` is a kind of SKU.
    pub(crate) fn has_default_skus(&self, kind: Kind) -> bool {
        kind.info().catalogue && self.core.version >= ClusterVersion::WITH_DEFAULT_SKUS
    }

    /// Returns the default SKU of `kind` for `tenant`. A tenant's own SKU replaces the shared one of the same name, here too.
    pub(crate) fn default_sku(&self, kind: Kind, tenant: &str) -> Option<&Arc<Object>> {
        let tenant = canonical_tenant(tenant);
        if let Some(own) = self.recorded_default(kind, tenant) {
            return self.get(own);
        }
        let shared = self.recorded_default(kind, SHARED_TENANT)?;
        if tenant == SHARED_TENANT { self.get(shared) } else { self.find_sku(&shared.with_tenant(tenant)) }
    }

    fn recorded_default(&self, kind: Kind, tenant: &str) -> Option<&Urn> {
        let first = Urn::in_tenant(kind, tenant, "");
        self.core.default_skus.range(&first..).next().filter(|urn| urn.is_beside(&first))
    }

    /// Records the SKUs that clients chose by themselves before cluster version 4, so that an upgrade changes no default.
    pub(crate) fn record_legacy_default_skus(&mut self) {
        let mut defaults = BTreeSet::new();
        for kind in [Kind::InstanceSku, Kind::StorageSku, Kind::NetworkSku] {
            let tenants: BTreeSet<&str> = self.of_kind(kind).map(|sku| sku.urn.tenant()).collect();
            for tenant in tenants {
                let is_listed = |sku: &&Arc<Object>| self.get(&sku.urn.with_tenant(tenant)).is_none();
                let listed =
                    self.of_tenant(kind, tenant).chain(self.of_tenant(kind, SHARED_TENANT).filter(is_listed));
                let chosen = listed.min_by(|one, other| legacy_rank(one).cmp(&legacy_rank(other)));
                defaults.extend(chosen.filter(|sku| sku.urn.tenant() == tenant).map(|sku| sku.urn.clone()));
            }
        }
        self.core.default_skus = Arc::new(defaults);
    }
}

/// Orders SKUs as released clients do: the smallest instance SKU, the slowest network SKU, otherwise by name.
fn legacy_rank(sku: &Object) -> (u32, u32, &str) {
    match &sku.spec {
        Spec::InstanceSku(spec) => (spec.ram, spec.vcpu, sku.urn.name()),
        Spec::NetworkSku(spec) => (spec.bandwidth, 0, sku.urn.name()),
        _ => (0, 0, sku.urn.name()),
    }
}

fn is_marked(extensions: &StringMap) -> bool {
    extensions.get(DEFAULT).is_some_and(|value| value == "true")
}

/// Validates the marker of a SKU.
pub(crate) fn check(put: &PutCommand, faults: &mut Vec<FieldError>) {
    if let Some(value) =
        put.extensions.get(DEFAULT).filter(|value| !["true", "false"].contains(&value.as_str()))
    {
        faults.push(FieldError::extension(
            DEFAULT,
            message!("field.boolean-string", "must be \"true\" or \"false\"; got {value:?}"),
        ));
    }
}

impl Tx {
    /// Updates the defaults for a PUT of `sku`, before it is written.
    pub(crate) fn update_default_sku(&mut self, sku: &Object) {
        let (kind, tenant) = (sku.urn.kind(), sku.urn.tenant());
        if !self.state.has_default_skus(kind) {
            return;
        }
        let was_marked = self.state.get(&sku.urn).is_some_and(|old| is_marked(&old.extensions));
        if is_marked(&sku.extensions) || self.state.default_sku(kind, tenant).is_none() {
            if let Some(previous) =
                self.state.recorded_default(kind, tenant).filter(|urn| **urn != sku.urn).cloned()
            {
                self.demote_sku(&previous);
            }
            Arc::make_mut(&mut self.state.core.default_skus).insert(sku.urn.clone());
        } else if (was_marked || sku.extensions.contains_key(DEFAULT))
            && tenant != SHARED_TENANT
            && self.state.recorded_default(kind, SHARED_TENANT).is_some()
        {
            Arc::make_mut(&mut self.state.core.default_skus).remove(&sku.urn);
        }
    }

    /// Removes the marker too: otherwise the next edit of this SKU would make it the default again.
    fn demote_sku(&mut self, urn: &Urn) {
        Arc::make_mut(&mut self.state.core.default_skus).remove(urn);
        let Some(mut sku) = self.state.get(urn).map(|sku| (**sku).clone()) else { return };
        if is_marked(&sku.extensions) {
            let mut extensions = (*sku.extensions).clone();
            extensions.remove(DEFAULT);
            sku.extensions = extensions.into();
            sku.count_request(self.now);
        }
        // Written in any case, so that watchers see its new status.
        self.write(sku);
    }

    /// Replaces a default SKU that was just removed: by the shared default, or else by the oldest SKU of the catalogue.
    pub(crate) fn replace_default_sku(&mut self, removed: &Urn) {
        if !self.state.core.default_skus.contains(removed) {
            return;
        }
        Arc::make_mut(&mut self.state.core.default_skus).remove(removed);
        let mut candidates: Vec<_> = self.state.of_kind(removed.kind()).cloned().collect();
        // Nobody should get a GPU without asking for one.
        let has_gpus = |sku: &Object| matches!(&sku.spec, Spec::InstanceSku(spec) if spec.gpu.is_some());
        candidates.sort_by_key(|sku| {
            (sku.urn.tenant() != SHARED_TENANT, has_gpus(sku), sku.created_at, legacy_rank(sku).0)
        });
        for sku in candidates {
            if self.state.default_sku(removed.kind(), sku.urn.tenant()).is_none() {
                Arc::make_mut(&mut self.state.core.default_skus).insert(sku.urn.clone());
                self.write((*sku).clone());
            }
        }
    }
}

#[cfg(test)]
mod tests;
