//! Finds provider networks, and the networks that are bridged to them.

use rempart_api::provider_network::{EXTENSION, ProviderNetworkOffer, ProviderNetworkSpec};
use rempart_api::{Kind, Urn};

use super::State;
use crate::core::object::Object;
use crate::core::spec::Spec;

impl Object {
    /// Returns the name of the provider network that a network is bridged to; `None` for other kinds.
    pub(crate) fn provider_network(&self) -> Option<&str> {
        self.extensions.get(EXTENSION).filter(|_| self.urn.kind() == Kind::Network).map(String::as_str)
    }
}

impl State {
    /// Returns all provider networks, with their names.
    pub fn provider_networks(&self) -> impl Iterator<Item = (&str, &ProviderNetworkSpec)> {
        self.of_kind(Kind::ProviderNetwork).filter_map(|object| Some((object.urn.name(), spec_of(object)?)))
    }

    pub(crate) fn provider_spec(&self, name: &str) -> Option<&ProviderNetworkSpec> {
        spec_of(self.get(&Urn::global(Kind::ProviderNetwork, name))?)
    }

    /// Returns the provider networks that a tenant may use.
    pub(crate) fn provider_offers(&self, tenant: &str) -> impl Iterator<Item = ProviderNetworkOffer> {
        self.provider_networks().filter_map(move |(name, spec)| spec.offer(name, tenant))
    }

    /// Returns the networks that are bridged to a provider network.
    pub(crate) fn networks_bridged_to(&self, name: &str) -> impl Iterator<Item = &Urn> + use<'_> {
        self.lookups.networks_by_provider.get(name.into())
    }
}

/// Returns the tenants that a provider network is offered to; none for other kinds.
pub(crate) fn granted_tenants(object: &Object) -> impl Iterator<Item = Urn> {
    let grants = spec_of(object).into_iter().flat_map(|spec| spec.grants.iter().flatten());
    grants.map(|grant| Urn::global(Kind::Tenant, &grant.tenant))
}

fn spec_of(object: &Object) -> Option<&ProviderNetworkSpec> {
    if let Spec::ProviderNetwork(spec) = &object.spec { Some(spec) } else { None }
}
