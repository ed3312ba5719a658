//! Converts the controllers' network messages into the data plane's types.

use super::hostname::short;
use super::wire::uid;
use rempart_net::{
    AcmeChallenges, Backend, Balancer, Bridging, CustomRoute, Direction, Front, FrontRole, Frontend, Gateway,
    HealthCheck, HttpCheck, HttpRoute, HttpSettings, IcmpType, IpVersion, LocalNic, MemberTls, NatGateway,
    Network, NetworkSpec, Peers, PemBundle, PortRange, ProviderLink, PublicAddress, RemoteNic, Route, Router,
    Rule, SecurityGroup, Subnet,
};
use rempart_proto::agent::v1 as wire;
use std::str::FromStr;
use std::sync::Arc;
use uuid::Uuid;

/// Desired state of a network on this host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DesiredNetwork {
    /// The network's uid.
    pub uid: Uuid,
    /// The network's configuration; `None` if it should be removed.
    pub network: Option<Arc<Network>>,
}

/// Parses and validates a network message.
pub(super) fn network(message: wire::Network) -> Result<DesiredNetwork, String> {
    let network_uid = uid(&message.uid)?;
    if message.absent {
        return Ok(DesiredNetwork { uid: network_uid, network: None });
    }
    let spec = NetworkSpec {
        uid: network_uid,
        vni: message.vni,
        mtu: message.mtu,
        blocks_smtp: message.blocks_smtp,
        blocks: parsed(&message.blocks)?,
        subnets: all(message.subnets, subnet)?,
        remote_nics: all(message.remote_nics, |nic| {
            Ok(RemoteNic {
                addresses: parsed(&nic.addresses)?,
                host: parse(&nic.host)?,
                hostname: short(&nic.hostname),
            })
        })?,
        groups: all(message.groups, group)?,
        nics: all(message.nics, local_nic)?,
        balancers: all(message.balancers, balancer)?,
        routers: all(message.routers, router)?,
        bridging: message.bridging.map(bridging).transpose()?,
    };
    let network = Network::try_from(spec).map_err(|invalid| invalid.to_string())?;
    Ok(DesiredNetwork { uid: network_uid, network: Some(Arc::new(network)) })
}

fn bridging(bridging: wire::Bridging) -> Result<Bridging, String> {
    Ok(Bridging {
        link: bridging.link.map(provider_link).transpose()?,
        gateways: parsed(&bridging.gateways)?,
        servers: parsed(&bridging.servers)?,
        server_macs: parsed(&bridging.server_macs)?,
        closes_servers: bridging.closes_servers,
        api: parsed(&bridging.api)?,
        any_address: bridging.any_address,
        dhcp_servers: bridging.dhcp_servers,
    })
}

/// Parses and validates the link to a provider network.
pub(crate) fn provider_link(link: wire::ProviderLink) -> Result<ProviderLink, String> {
    (link.interface, link.vlan).try_into()
}

fn subnet(subnet: wire::Subnet) -> Result<Subnet, String> {
    let route = |route: wire::Route| {
        let gateway = Gateway { egress_only: route.egress_only };
        Ok(Route { destination: parse(&route.destination)?, gateway })
    };
    let custom = |route: wire::CustomRoute| {
        Ok(CustomRoute {
            destination: parse(&route.destination)?,
            router: route.router.as_deref().map(uid).transpose()?,
        })
    };
    Ok(Subnet {
        blocks: parsed(&subnet.blocks)?,
        routes: all(subnet.routes, route)?,
        custom_routes: all(subnet.custom_routes, custom)?,
    })
}

fn router(router: wire::Router) -> Result<Router, String> {
    let nat = |nat: wire::NatGateway| {
        Ok::<_, String>(NatGateway {
            public_address: parse(&nat.public_address)?,
            groups: all(nat.groups, |one| uid(&one))?,
            is_local: nat.is_local,
        })
    };
    Ok(Router {
        uid: uid(&router.uid)?,
        addresses: parsed(&router.addresses)?,
        host: parse(&router.host)?,
        nat: router.nat.map(nat).transpose()?,
    })
}

fn group(group: wire::SecurityGroup) -> Result<SecurityGroup, String> {
    Ok(SecurityGroup {
        uid: uid(&group.uid)?,
        rules: all(group.rules, rule)?,
        members: parsed(&group.members)?,
    })
}

fn rule(rule: wire::SecurityRule) -> Result<Rule, String> {
    let range =
        |range: wire::PortRange| Ok(PortRange { first: narrow(range.first)?, last: narrow(range.last)? });
    let icmp = |icmp: wire::IcmpType| {
        Ok::<_, String>(IcmpType { kind: narrow(icmp.r#type)?, code: narrow(icmp.code)? })
    };
    Ok(Rule {
        direction: if rule.egress { Direction::Egress } else { Direction::Ingress },
        version: match rule.ip_version {
            0 => None,
            4 => Some(IpVersion::V4),
            6 => Some(IpVersion::V6),
            other => return Err(format!("a rule has the invalid IP version {other}")),
        },
        protocols: all(rule.protocols, narrow)?,
        ports: all(rule.ports, range)?,
        icmp: rule.icmp.map(icmp).transpose()?,
        peers: if rule.any_peer {
            Peers::Any
        } else {
            Peers::Listed {
                blocks: parsed(&rule.peer_blocks)?,
                groups: all(rule.peer_groups, |one| uid(&one))?,
            }
        },
    })
}

fn local_nic(nic: wire::LocalNic) -> Result<LocalNic, String> {
    Ok(LocalNic {
        uid: uid(&nic.uid)?,
        mac: parse(&nic.mac)?,
        addresses: parsed(&nic.addresses)?,
        hostname: short(&nic.hostname),
        groups: all(nic.groups, |one| uid(&one))?,
        public_addresses: all(nic.public_addresses, public_address)?,
        mbit_per_second: nic.mbit_per_second,
        packets_per_second: nic.packets_per_second,
        migration_peer: (!nic.migration_peer.is_empty()).then(|| parse(&nic.migration_peer)).transpose()?,
        standby: nic.standby,
    })
}

fn balancer(balancer: wire::Balancer) -> Result<Balancer, String> {
    Ok(Balancer {
        uid: uid(&balancer.uid)?,
        hostname: short(&balancer.hostname),
        addresses: parsed(&balancer.addresses)?,
        groups: all(balancer.groups, |one| uid(&one))?,
        frontends: all(balancer.frontends, frontend)?,
        front: balancer.front.map(front).transpose()?,
    })
}

fn backend(backend: wire::Frontend) -> Result<Backend, String> {
    let wire::Frontend { target_port, sends_proxy_header, uses_http2, least_connections, .. } = backend;
    let tls = |tls: wire::MemberTls| MemberTls {
        server_name: tls.server_name,
        authorities: tls.authorities.map(|text| PemBundle(text.into())),
    };
    let check = |check: wire::HealthCheck| {
        let wire::HealthCheck { id, port, interval_seconds, timeout_seconds, path, host, uses_http2, .. } =
            check;
        let sends_proxy_header = sends_proxy_header && port == target_port;
        Ok::<_, String>(HealthCheck {
            id,
            port: narrow(port)?,
            interval_seconds,
            timeout_seconds,
            retries: narrow(check.retries)?,
            http: path.map(|path| HttpCheck { path, sends_proxy_header, host, uses_http2 }),
            tls: check.tls.map(tls),
        })
    };
    Ok(Backend {
        target_port: narrow(target_port)?,
        members: parsed(&backend.members)?,
        check: backend.check.map(check).transpose()?,
        sends_proxy_header,
        tls: backend.tls.map(tls),
        uses_http2,
        least_connections,
    })
}

fn frontend(mut frontend: wire::Frontend) -> Result<Frontend, String> {
    let route = |route: wire::HttpRoute| {
        Ok(HttpRoute {
            host: route.host,
            path: route.path,
            backend: backend(route.backend.ok_or("a route has no backend")?)?,
        })
    };
    let http = |http: wire::HttpSettings| {
        Ok::<_, String>(HttpSettings {
            certificates: http
                .has_tls
                .then(|| http.certificates.into_iter().map(|text| PemBundle(text.into())).collect()),
            redirect_port: http.redirect_port.map(narrow).transpose()?,
            is_sticky: http.is_sticky,
            idle_seconds: narrow(http.idle_seconds)?,
            routes: all(http.routes, route)?,
        })
    };
    Ok(Frontend {
        protocols: all(frontend.protocols.clone(), narrow)?,
        port: narrow(frontend.port)?,
        http: frontend.http.take().map(http).transpose()?,
        backend: backend(frontend)?,
    })
}

fn front(front: wire::Front) -> Result<Front, String> {
    let role = match front.role() {
        wire::FrontRole::Unspecified => None,
        wire::FrontRole::Holder => Some(FrontRole::Holder),
        wire::FrontRole::Standby => Some(FrontRole::Standby),
    };
    let challenges = |wire::AcmeChallenges { tokens, thumbprint, expires_at }| AcmeChallenges {
        tokens,
        thumbprint,
        expires_at,
    };
    Ok(Front {
        role,
        has_upper_ports: front.has_upper_ports,
        acme_thumbprint: front.acme_thumbprint,
        acme_challenges: front.acme_challenges.into_iter().map(challenges).collect(),
        hosts: parsed(&front.hosts)?,
        public_addresses: all(front.public_addresses, public_address)?,
    })
}

fn public_address(pair: wire::PublicAddress) -> Result<PublicAddress, String> {
    Ok(PublicAddress { public: parse(&pair.public)?, private: parse(&pair.private)? })
}

fn all<T, U>(messages: Vec<T>, one: impl FnMut(T) -> Result<U, String>) -> Result<Vec<U>, String> {
    messages.into_iter().map(one).collect()
}

/// Parses a list of addresses or CIDR blocks.
pub(crate) fn parsed<T: FromStr, C: FromIterator<T>>(texts: &[String]) -> Result<C, String> {
    texts.iter().map(|text| parse(text)).collect()
}

fn parse<T: FromStr>(text: &str) -> Result<T, String> {
    text.parse().map_err(|_| format!("{text:?} is not a valid address, CIDR block or MAC"))
}

fn narrow<T: TryFrom<u32>>(number: u32) -> Result<T, String> {
    number.try_into().map_err(|_| format!("{number} is out of range"))
}
