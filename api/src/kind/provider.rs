//! The table of providers: the groups of kinds that share a base path and a name in permissions.

macro_rules! providers {
    ($($(#[$doc:meta])* $provider:ident {
        name: $name:literal, version: $version:literal, since: $since:literal, granted_with: $is_granted:ident $(($base:ident))?
    })+) => {
        /// A provider: a group of kinds under one base path.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[allow(missing_docs)]
        pub enum Provider {
            $($(#[$doc])* $provider,)+
        }

        const PROVIDERS: &[Provider] = &[$(Provider::$provider),+];

        impl Provider {
            /// Returns the name without version, as in paths and `Region.spec.providers[].name`: `seca.compute`.
            pub const fn name(self) -> &'static str {
                match self { $(Provider::$provider => $name),+ }
            }

            /// Returns the name with version, as in `metadata.provider` and URNs: `seca.compute/v1`.
            pub const fn id(self) -> &'static str {
                match self { $(Provider::$provider => concat!($name, "/", $version)),+ }
            }

            /// Returns the version, as in paths and `metadata.apiVersion`: `v1`.
            pub const fn version(self) -> &'static str {
                match self { $(Provider::$provider => $version),+ }
            }

            /// Returns the first cluster version whose roles may name the provider.
            pub const fn since(self) -> u32 {
                match self { $(Provider::$provider => $since),+ }
            }

            /// Returns the SECA provider whose permissions also apply to this one, because SECA's roles know only its foundation.
            pub const fn granted_with(self) -> Option<Provider> {
                match self { $(Provider::$provider => $is_granted $((Provider::$base))?),+ }
            }
        }
    };
}

providers! {
    Region { name: "seca.region", version: "v1", since: 1, granted_with: None }
    Authorization { name: "seca.authorization", version: "v1", since: 1, granted_with: None }
    Workspace { name: "seca.workspace", version: "v1", since: 1, granted_with: None }
    Compute { name: "seca.compute", version: "v1", since: 1, granted_with: None }
    Storage { name: "seca.storage", version: "v1", since: 1, granted_with: None }
    Network { name: "seca.network", version: "v1", since: 1, granted_with: None }
    /// Rempart's own: tenants, their owners and quotas.
    Tenancy { name: "rempart.tenancy", version: "v1", since: 1, granted_with: None }
    /// Rempart's own: hypervisor hosts.
    Fleet { name: "rempart.fleet", version: "v1", since: 1, granted_with: None }
    /// Rempart's own: service accounts, token revocations and SSH keys.
    Identity { name: "rempart.identity", version: "v1", since: 1, granted_with: None }
    /// Rempart's own: operator-managed offerings that SECA has no kind for.
    Catalogue { name: "rempart.catalogue", version: "v1", since: 1, granted_with: None }
    /// Rempart's own: storage resources that SECA has no kind for.
    Snapshots { name: "rempart.storage", version: "v1", since: 1, granted_with: Some(Storage) }
    /// Rempart's own: endpoints that serve language models.
    Inference { name: "rempart.inference", version: "v1", since: 5, granted_with: Some(Compute) }
    /// SECA's extension for network load balancers.
    LoadBalancer { name: "seca.loadbalancer", version: "v1beta1", since: 5, granted_with: Some(Network) }
    /// Rempart's own: network resources that SECA has no kind for.
    NetworkServices { name: "rempart.network", version: "v1", since: 5, granted_with: Some(Network) }
    /// SECA's extension for NAT gateways.
    NatGateway { name: "seca.natgateway", version: "v1beta1", since: 5, granted_with: Some(Network) }
    /// SECA's extension for object storage.
    ObjectStorage { name: "seca.objectstorage", version: "v1beta1", since: 6, granted_with: Some(Storage) }
}

impl Provider {
    /// Returns every provider, those of SECA's foundation first.
    pub fn all() -> impl Iterator<Item = Provider> {
        PROVIDERS.iter().copied()
    }

    /// Looks up a provider by its name without version.
    pub fn from_name(name: &str) -> Option<Provider> {
        Provider::all().find(|provider| provider.name() == name)
    }
}
