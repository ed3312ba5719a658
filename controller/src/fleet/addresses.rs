//! The addresses that a session's host uses on the provider network, on their way into the log.

use std::collections::BTreeSet;
use std::net::IpAddr;

use rempart_model::{ClusterVersion, Command, HostAddressesCommand};
use rempart_proto::agent::v1::{Hello, PublicAddresses};
use tonic::Status;

use super::{Fleet, SessionGuard};

/// Limit of each list. It keeps the command well below the size limit of a log entry.
const MAX_ADDRESSES: usize = 8192;

/// The latest addresses reported in a session.
pub(super) struct ReportedAddresses(HostAddressesCommand);

impl ReportedAddresses {
    pub(super) fn from_hello(hello: &Hello) -> Result<Self, Status> {
        let underlay = hello.underlay.clone().unwrap_or_default();
        let own = parse(&underlay.own_addresses)?;
        // An agent of an earlier release, or one without a provider interface, will not report public addresses.
        let public = own.is_empty().then(BTreeSet::new);
        let reserved = parse(&underlay.reserved_addresses)?;
        Ok(Self(HostAddressesCommand { host: hello.host.clone(), own, reserved, public }))
    }

    /// Refuses a new host whose own address is allocated to a tenant.
    pub(super) fn check(&self, fleet: &Fleet) -> Result<(), Status> {
        fleet.inner.replica.state().check_own_addresses(&self.0).map_err(Status::failed_precondition)
    }

    pub(super) fn set_public(&mut self, public: &PublicAddresses) -> Result<(), Status> {
        self.0.public = Some(parse(&public.addresses)?);
        Ok(())
    }

    /// Proposes the addresses if the state lacks them and the cluster version allows it.
    pub(super) async fn record(&self, session: &SessionGuard) -> Result<(), Status> {
        let state = session.fleet.inner.replica.state();
        if state.core().version < ClusterVersion::WITH_HOST_ADDRESSES || state.knows_addresses(&self.0) {
            return Ok(());
        }
        session.commit(Command::HostAddresses(Box::new(self.0.clone()))).await
    }
}

fn parse(addresses: &[String]) -> Result<BTreeSet<IpAddr>, Status> {
    if addresses.len() > MAX_ADDRESSES {
        return Err(Status::invalid_argument(format!("a host may report at most {MAX_ADDRESSES} addresses")));
    }
    let parsed: Result<_, _> = addresses.iter().map(|address| address.parse()).collect();
    parsed.map_err(|_| Status::invalid_argument("a reported address is not an IP address"))
}
