//! Keeps gRPC away from hosts with HAProxy 2.6, which tells a client to repeat a call whose member has died after receiving it.
//!
//! A load balancer that already speaks HTTP/2 to its members stays where it is, until the cluster has a better host.

use rempart_api::load_balancer::LoadBalancerSpec;

use super::backends::{Backend, backends};
use super::members::Balancer;
use crate::core::object::Object;
use crate::core::refusal::Refusal;
use crate::core::spec::Spec;
use crate::core::state::State;
use crate::core::version::ClusterVersion;

fn http2_backends(spec: &LoadBalancerSpec) -> impl Iterator<Item = Backend<'_>> {
    backends(spec).filter(Backend::uses_http2)
}

impl State {
    fn has_host_for_grpc(&self) -> bool {
        self.hosts().any(|(_, host)| host.report.supports_grpc && !host.is_revoked())
    }

    /// Returns whether a gRPC call through `balancer` could be repeated on `host`.
    pub(super) fn may_repeat_calls(&self, balancer: &Balancer<'_>, host: &str) -> bool {
        http2_backends(balancer.spec).next().is_some()
            && self.host_detail(host).is_some_and(|host| !host.report.supports_grpc)
    }

    /// Returns whether the front of `balancer` belongs on another host, for the sake of gRPC.
    pub(super) fn is_unfit_for_grpc(&self, balancer: &Balancer<'_>, host: &str) -> bool {
        self.may_repeat_calls(balancer, host) && self.has_host_for_grpc()
    }

    /// Refuses HTTP/2 to the members of a further port or route, unless a host can serve it safely.
    pub(super) fn check_grpc(&self, balancer: &Object) -> Result<(), Refusal> {
        let Spec::LoadBalancer(spec) = &balancer.spec else { return Ok(()) };
        let has_hosts = self.hosts().any(|(_, host)| host.report.network.is_some());
        if self.core.version < ClusterVersion::WITH_SAFE_GRPC || !has_hosts || self.has_host_for_grpc() {
            return Ok(());
        }
        let old: Vec<String> = match self.get(&balancer.urn).map(|old| &old.spec) {
            Some(Spec::LoadBalancer(old)) => http2_backends(old).map(|backend| backend.name()).collect(),
            _ => Vec::new(),
        };
        let Some(added) = http2_backends(spec).find(|backend| !old.contains(&backend.name())) else {
            return Ok(());
        };
        let why = message!(
            "balancer.grpc-unavailable",
            "is not offered here, because no host has HAProxy 3.0, and older ones can run a gRPC call twice; use a tcp port for gRPC"
        );
        Err(Refusal::invalid_at(format!("{}/target/http2", added.pointer()), why))
    }
}
