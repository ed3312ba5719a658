//! Providers: the groups of kinds that share a base path and a name in permissions.

/// A provider: a group of kinds under one base path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[allow(missing_docs)]
pub enum Provider {
    Region,
    Authorization,
    Workspace,
    Compute,
    Storage,
    Network,
    /// Rempart's own: tenants, their owners and quotas.
    Tenancy,
    /// Rempart's own: hypervisor hosts.
    Fleet,
    /// Rempart's own: service accounts, token revocations and SSH keys.
    Identity,
    /// Rempart's own: operator-managed offerings that SECA has no kind for.
    Catalogue,
    /// Rempart's own: storage resources that SECA has no kind for.
    Snapshots,
    /// Rempart's own: endpoints that serve language models.
    Inference,
    /// SECA's extension for network load balancers.
    LoadBalancer,
    /// Rempart's own: network resources that SECA has no kind for.
    NetworkServices,
    /// SECA's extension for NAT gateways.
    NatGateway,
}

impl Provider {
    /// Every provider, those of SECA's foundation first.
    pub const ALL: [Provider; 15] = [
        Provider::Region,
        Provider::Authorization,
        Provider::Workspace,
        Provider::Compute,
        Provider::Storage,
        Provider::Network,
        Provider::Tenancy,
        Provider::Fleet,
        Provider::Identity,
        Provider::Catalogue,
        Provider::Snapshots,
        Provider::Inference,
        Provider::LoadBalancer,
        Provider::NetworkServices,
        Provider::NatGateway,
    ];

    /// Returns the name without version, as in paths and `Region.spec.providers[].name`: `seca.compute`.
    pub const fn name(self) -> &'static str {
        match self {
            Provider::Region => "seca.region",
            Provider::Authorization => "seca.authorization",
            Provider::Workspace => "seca.workspace",
            Provider::Compute => "seca.compute",
            Provider::Storage => "seca.storage",
            Provider::Network => "seca.network",
            Provider::Tenancy => "rempart.tenancy",
            Provider::Fleet => "rempart.fleet",
            Provider::Identity => "rempart.identity",
            Provider::Catalogue => "rempart.catalogue",
            Provider::Snapshots => "rempart.storage",
            Provider::Inference => "rempart.inference",
            Provider::LoadBalancer => "seca.loadbalancer",
            Provider::NetworkServices => "rempart.network",
            Provider::NatGateway => "seca.natgateway",
        }
    }

    /// Returns the name with version, as in `metadata.provider` and URNs: `seca.compute/v1`.
    pub const fn id(self) -> &'static str {
        match self {
            Provider::Region => "seca.region/v1",
            Provider::Authorization => "seca.authorization/v1",
            Provider::Workspace => "seca.workspace/v1",
            Provider::Compute => "seca.compute/v1",
            Provider::Storage => "seca.storage/v1",
            Provider::Network => "seca.network/v1",
            Provider::Tenancy => "rempart.tenancy/v1",
            Provider::Fleet => "rempart.fleet/v1",
            Provider::Identity => "rempart.identity/v1",
            Provider::Catalogue => "rempart.catalogue/v1",
            Provider::Snapshots => "rempart.storage/v1",
            Provider::Inference => "rempart.inference/v1",
            Provider::LoadBalancer => "seca.loadbalancer/v1beta1",
            Provider::NetworkServices => "rempart.network/v1",
            Provider::NatGateway => "seca.natgateway/v1beta1",
        }
    }

    /// Returns the version, as in paths and `metadata.apiVersion`: `v1`.
    pub const fn version(self) -> &'static str {
        match self {
            Provider::LoadBalancer | Provider::NatGateway => "v1beta1",
            _ => "v1",
        }
    }

    /// Returns the SECA provider whose permissions also apply to this one, because SECA's roles know only its foundation.
    pub const fn granted_with(self) -> Option<Provider> {
        match self {
            Provider::Snapshots => Some(Provider::Storage),
            Provider::Inference => Some(Provider::Compute),
            Provider::LoadBalancer | Provider::NetworkServices | Provider::NatGateway => {
                Some(Provider::Network)
            }
            _ => None,
        }
    }

    /// Looks up a provider by its name without version.
    pub fn from_name(name: &str) -> Option<Provider> {
        Provider::ALL.into_iter().find(|provider| provider.name() == name)
    }
}
