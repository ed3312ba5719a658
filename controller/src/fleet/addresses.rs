//! The addresses of a session's host and the facts about its own network, on their way into the log.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use rempart_api::fleet_network::CheckFailure;
use rempart_api::{Kind, Timestamp, Urn};
use rempart_model::{
    CheckResult, ClusterVersion, Command, HostAddressesCommand, HostUplink, NetworkCommand, ProviderLink,
    ProviderLinkReport, TunnelReport, TunnelStage, is_public,
};
use rempart_proto::agent::v1::{self as proto, Hello, HostSurvey, PublicAddresses};
use tonic::Status;

use super::{Fleet, SessionGuard};

/// Limit of each list. It keeps the command well below the size limit of a log entry.
const MAX_ADDRESSES: usize = 8192;
const MAX_PROBLEMS: usize = 20;
/// Limit of the host's own addresses on one provider network.
const MAX_LINK_ADDRESSES: usize = 32;

/// The latest addresses reported in a session.
pub(super) struct ReportedAddresses {
    provider: HostAddressesCommand,
    uplink: Option<HostUplink>,
    migration_address: Option<SocketAddr>,
    check: Option<CheckResult>,
}

impl ReportedAddresses {
    pub(super) fn from_hello(hello: &Hello) -> Result<Self, Status> {
        let underlay = hello.underlay.clone().unwrap_or_default();
        let own = parse(&underlay.own_addresses)?;
        // An agent without a provider interface will not report public addresses.
        let public = own.is_empty().then(BTreeSet::new);
        let reserved = parse(&underlay.reserved_addresses)?;
        let migration_address: Option<SocketAddr> = underlay.migration_address.parse().ok();
        // An agent without a data plane sends no survey, so the recorded one no longer holds.
        let uplink = migration_address.is_none().then(HostUplink::default);
        Ok(Self {
            provider: HostAddressesCommand { host: hello.host.clone(), own, reserved, public },
            uplink,
            migration_address,
            check: None,
        })
    }

    /// Refuses a new host whose own address is allocated to a tenant, and an agent that cannot encrypt its tunnels.
    pub(super) fn check(&self, fleet: &Fleet, hello: &Hello) -> Result<(), Status> {
        let state = fleet.inner.replica.state();
        if hello.underlay.is_some() && state.is_too_old_for_tunnels(&hello.agent_version) {
            return Err(Status::failed_precondition(
                "the tunnels of this cluster are encrypted, which needs rempart-agent 0.6 or later; upgrade this host",
            ));
        }
        state.check_own_addresses(&self.provider).map_err(Status::failed_precondition)
    }

    pub(super) fn set_public(&mut self, public: &PublicAddresses) -> Result<(), Status> {
        self.provider.public = Some(parse(&public.addresses)?);
        Ok(())
    }

    pub(super) fn set_survey(&mut self, survey: &HostSurvey) -> Result<(), Status> {
        self.check = survey.check.as_ref().map(check_result);
        self.uplink = Some(HostUplink {
            migration_address: self.migration_address,
            addresses: parse(&survey.addresses)?.into_iter().filter(|own| is_public(*own)).collect(),
            forwards_ipv4: survey.forwards_ipv4,
            forwards_ipv6: survey.forwards_ipv6,
            routed_blocks: survey.routed_blocks.iter().take(MAX_ADDRESSES).cloned().collect(),
            problems: survey.problems.iter().take(MAX_PROBLEMS).map(|problem| shortened(problem)).collect(),
            provider_links: survey.provider_links.iter().map(link_report).collect(),
            tunnels: survey.tunnels.as_ref().map(tunnel_report).map(Box::new),
        });
        Ok(())
    }

    /// Proposes the addresses if the state lacks them.
    pub(super) async fn record(&self, session: &SessionGuard) -> Result<(), Status> {
        let state = session.fleet.inner.replica.state();
        // An agent may still report on provider networks that a restored control plane does not have.
        let known = |mut uplink: HostUplink| {
            uplink
                .provider_links
                .retain(|name, _| state.get(&Urn::global(Kind::ProviderNetwork, name)).is_some());
            // An agent that has just started has no report yet, and its peers must keep its keys.
            let last = || state.uplink_of(&session.host)?.tunnels.clone();
            let is_stored = state.core().version >= ClusterVersion::WITH_ENCRYPTED_TUNNELS;
            uplink.tunnels = if is_stored { uplink.tunnels.or_else(last) } else { None };
            uplink
        };
        if let Some(uplink) = self.uplink.clone().map(known)
            && !state.knows_uplink(&session.host, &uplink)
        {
            session
                .commit(Command::Network(Box::new(NetworkCommand::Host(session.host.clone(), uplink))))
                .await?;
        }
        if let Some(result) =
            self.check.as_ref().filter(|result| state.awaits_check_result(&session.host, result))
        {
            session
                .commit(Command::Network(Box::new(NetworkCommand::Checked(
                    session.host.clone(),
                    result.clone(),
                ))))
                .await?;
        }
        if state.knows_addresses(&self.provider) {
            return Ok(());
        }
        session.commit(Command::HostAddresses(Box::new(self.provider.clone()))).await
    }
}

fn link_report(survey: &proto::ProviderLinkSurvey) -> (String, ProviderLinkReport) {
    let link = survey.link.clone().unwrap_or_default();
    let report = ProviderLinkReport {
        link: ProviderLink { interface: shortened(&link.interface), vlan: link.vlan },
        problem: survey.problem.as_deref().map(shortened),
        addresses: survey
            .addresses
            .iter()
            .take(MAX_LINK_ADDRESSES)
            .filter_map(|text| text.parse().ok())
            .collect(),
        macs: survey.macs.iter().take(MAX_LINK_ADDRESSES).filter_map(|text| text.parse().ok()).collect(),
    };
    (survey.name.clone(), report)
}

fn failures(reported: &[proto::CheckFailure]) -> Vec<CheckFailure> {
    let failure = |reported: &proto::CheckFailure| CheckFailure {
        test: shortened(&reported.test),
        message: shortened(&reported.message),
        peers: reported.peers.iter().take(MAX_PROBLEMS).map(|peer| shortened(peer)).collect(),
    };
    reported.iter().take(MAX_PROBLEMS).map(failure).collect()
}

fn check_result(result: &proto::CheckResult) -> CheckResult {
    CheckResult { round: Timestamp::from_unix_ms(result.round), failures: failures(&result.failures) }
}

fn tunnel_report(report: &proto::TunnelReport) -> TunnelReport {
    let proto::TunnelStage { step, active, next, previous } = report.stage.unwrap_or_default();
    TunnelReport {
        stage: TunnelStage { step, active, next, previous },
        keys: report.keys.iter().take(2).map(|key| (key.generation, shortened(&key.key))).collect(),
        passed_probe: report.passed_probe,
        failures: failures(&report.failures),
    }
}

fn shortened(message: &str) -> String {
    message.chars().take(500).collect()
}

fn parse(addresses: &[String]) -> Result<BTreeSet<IpAddr>, Status> {
    if addresses.len() > MAX_ADDRESSES {
        return Err(Status::invalid_argument(format!("a host may report at most {MAX_ADDRESSES} addresses")));
    }
    let parsed: Result<_, _> = addresses.iter().map(|address| address.parse()).collect();
    parsed.map_err(|_| Status::invalid_argument("a reported address is not an IP address"))
}
