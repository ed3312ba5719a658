//! Applies the operator's network policy and a host's external access to a traced connection.

use std::net::IpAddr;

use rempart_api::Urn;

use super::{TraceResult, Tracer, blocked};
use crate::core::cidr_block::number_of;
use crate::network::policy::is_public;

impl Tracer<'_> {
    /// Ends a connection to a private address or to a server of the installation, unless it is to the API.
    pub(super) fn check_destination(&mut self, network: &Urn, to: IpAddr) -> TraceResult {
        let servers = self.state.closed_servers();
        let api = servers.api.iter().filter(|api| api.ip() == to).map(|api| (api.port(), api.port()));
        if let Some(ports) = self.traffic.narrow_tcp(&api.collect::<Vec<_>>()) {
            self.pass(
                None,
                message!(
                    "trace.api-only",
                    "{to} is a server of this cloud, and only its API is open: {ports}"
                ),
            );
        } else if !is_public(to) {
            let why = message!(
                "trace.foreign-private-address",
                "{to} is a private address outside this network and is not routable"
            );
            return Err(blocked(Some(network), why));
        } else if servers.public.contains(&to) {
            return Err(blocked(
                None,
                message!("trace.closed-server", "{to} is a server of this cloud, and is closed to instances"),
            ));
        }
        Ok(())
    }

    /// Ends a connection to port 25 if the policy blocks it. A trace of several ports goes on with the others.
    pub(super) fn check_smtp(&mut self, network: &Urn) -> TraceResult {
        if self.traffic.includes_tcp(25) && self.state.blocks_smtp(network.tenant()) {
            let why = message!(
                "trace.smtp-blocked",
                "outbound port 25 is blocked; use a mail relay on port 465 or 587, or ask the operator to allow it"
            );
            self.traffic
                .narrow_tcp(&[(0, 24), (26, u16::MAX)])
                .ok_or_else(|| blocked(None, why.to_owned()))?;
            self.pass(
                None,
                message!("trace.all-but-smtp", "the operator allows all outbound ports except 25"),
            );
        }
        Ok(())
    }

    /// Checks that `host` can exchange packets with an external `peer`.
    pub(super) fn check_uplink(&mut self, host: &str, peer: IpAddr) -> TraceResult {
        if self.state.has_provider_interface(host) {
            return Ok(());
        }
        let uplink = self.state.host_detail(host).map(|host| &host.uplink);
        let Some(uplink) = uplink.filter(|own| own.forwards() && self.state.network_policy().host_uplink)
        else {
            return Err(blocked(
                None,
                message!("trace.no-external-network", "the instance's host has no external connectivity"),
            ));
        };
        if !(if peer.is_ipv4() { uplink.forwards_ipv4 } else { uplink.forwards_ipv6 }) {
            return Err(blocked(
                None,
                message!(
                    "trace.no-ip-version",
                    "the instance's host has no {} connectivity",
                    number_of(peer).0
                ),
            ));
        }
        if !uplink.problems.is_empty() {
            let why = message!(
                "trace.uplink-problem",
                "unknown: the rules allow it, but the instance's host reports a problem with its uplink; ask the operator to check it"
            );
            self.obstacles.push(blocked(None, why.to_owned()));
        }
        Ok(())
    }

    /// Checks that packets for a public address reach `host`.
    pub(super) fn check_public_address(&mut self, host: &str, public: IpAddr) -> TraceResult {
        self.check_uplink(host, public)?;
        if self.state.serves_address(host, public) {
            return Ok(());
        }
        Err(blocked(None, message!("trace.not-routed", "{public} is not routed to the instance's host")))
    }
}
