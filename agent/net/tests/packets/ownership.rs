//! Ownership of addresses on the external network, observed by a router on the same link as both hosts.

use std::collections::BTreeSet;
use std::net::IpAddr;

use rempart_net::{DataPlane, HostConfig, ProviderConfig, PublicAddress};

use crate::lab::{Lab, at, ip, tunnel_address, udp, wait};
use crate::tenant::Tenant;

const PUBLIC: [&str; 2] = ["203.0.113.50", "2001:db8::50"];

fn address(text: &str) -> IpAddr {
    text.parse().unwrap()
}

fn provider_mac(host: u8) -> String {
    format!("02:ed:00:00:00:0{host}")
}

fn provider_config(host: u8) -> ProviderConfig {
    let own = [format!("203.0.113.1{host}/24"), format!("2001:db8::1{host}/64")];
    ProviderConfig {
        interface: "prov".to_owned(),
        addresses: own.map(|net| net.parse().unwrap()).to_vec(),
        gateways: vec![address("203.0.113.1")],
        resolvers: vec![address("203.0.113.53")],
        closed: Vec::new(),
    }
}

pub struct ProviderLink {
    pub lab: Lab,
    pub rulesets_dir: tempfile::TempDir,
}

impl ProviderLink {
    pub fn new() -> ProviderLink {
        let lab = Lab::new();
        let world = lab.world();
        ip(&format!("netns add {world}"));
        ip(&format!("-n {world} link add lan up type bridge mcast_snooping 0"));
        for net in ["203.0.113.1/24", "2001:db8::1/64", "fe80::99/64"] {
            ip(&format!("-n {world} addr add {net} dev lan nodad"));
        }
        for host in [1, 2] {
            let (name, mac) = (lab.host(host), provider_mac(host));
            ip(&format!("-n {name} link add prov address {mac} type veth peer name p{host} netns {world}"));
            ip(&format!("-n {world} link set p{host} master lan up"));
        }
        ProviderLink { lab, rulesets_dir: tempfile::tempdir().unwrap() }
    }

    /// Returns the data plane of a newly started agent.
    pub fn agent(&self, host: u8) -> DataPlane {
        let host = HostConfig {
            uplink: rempart_net::UplinkConfig::default(),
            name: self.lab.host(host),
            namespace: format!("/run/netns/{}", self.lab.host(host)).into(),
            mounts_of: std::process::id(),
            tunnel_address: tunnel_address(host),
            rulesets_dir: self.rulesets_dir.path().join(host.to_string()),
            provider: Some(provider_config(host)),
        };
        DataPlane::new(host, crate::lab::runtime().clone())
    }

    /// Returns whether `host` answers the router's unicast probes for `target`. The other host never sees them.
    fn answers(&self, host: u8, target: &str) -> bool {
        let (world, mac) = (self.lab.world(), provider_mac(host));
        ip(&format!("-n {world} ntable change name arp_cache dev lan retrans 100"));
        ip(&format!("-n {world} ntable change name ndisc_cache dev lan retrans 100"));
        ip(&format!("-n {world} neigh replace {target} lladdr {mac} dev lan nud probe"));
        wait("the probe to end", || {
            let entry = ip(&format!("-n {world} neigh show {target} dev lan"));
            (!entry.contains("PROBE")).then(|| entry.contains(&mac))
        })
    }

    pub fn expect(&self, host: u8, targets: &[&str], answers: bool) {
        for target in targets {
            wait(&format!("host {host} answers for {target}: {answers}"), || {
                (self.answers(host, target) == answers).then_some(())
            });
        }
    }

    /// Waits until the router's own address resolution finds `host` for `target`.
    pub fn resolves(&self, target: &str, host: u8) {
        let world = self.lab.world();
        let socket = udp(&world, address("::"), 0);
        wait(&format!("{target} resolves to host {host}"), || {
            socket.send_to(b"probe", at(address(target), 9)).unwrap();
            ip(&format!("-n {world} neigh show {target} dev lan")).contains(&provider_mac(host)).then_some(())
        });
    }
}

fn tenant(vni: u32, host: u8, public: &[&str]) -> Tenant {
    let mut tenant = Tenant::new(vni);
    tenant.nic(host, 5, &[]);
    let pair = |public: &&str| PublicAddress {
        public: address(public),
        private: address(if public.contains(':') { "fd10::5" } else { "10.0.0.5" }),
    };
    tenant.nics[0].1.public_addresses = public.iter().map(pair).collect();
    tenant
}

#[test]
fn previous_holder_yields_a_claimed_address_without_its_agent() {
    let link = ProviderLink::new();
    let (old, new) = (tenant(301, 1, &PUBLIC).on(1), tenant(302, 2, &PUBLIC).on(2));
    link.agent(1).apply(&old).unwrap();
    let second = link.agent(2);
    second.apply(&new).unwrap();
    // An announcement without the mark may come from a stale ledger, so no host yields to it.
    link.expect(1, &PUBLIC, true);
    link.expect(2, &PUBLIC, true);

    second.claim(&["203.0.113.11", "2001:db8::11", PUBLIC[0], PUBLIC[1]].map(address)).unwrap();
    link.expect(1, &PUBLIC, false);
    link.expect(2, &PUBLIC, true);
    link.expect(1, &["203.0.113.11", "2001:db8::11"], true);

    let restarted = link.agent(1);
    restarted.apply(&old).unwrap();
    assert!(!link.answers(1, PUBLIC[0]), "a restart of the agent has ended the yield");

    // The addresses move back.
    restarted.claim(&PUBLIC.map(address)).unwrap();
    link.expect(1, &PUBLIC, true);
    link.expect(2, &PUBLIC, false);
    restarted.withdraw(&PUBLIC.map(address).into()).unwrap();
    assert_eq!(restarted.public_addresses().unwrap(), BTreeSet::new());
}

#[test]
fn disconnected_host_answers_for_no_address() {
    let link = ProviderLink::new();
    let (agent, network) = (link.agent(1), tenant(301, 1, &PUBLIC).on(1));
    let all = [PUBLIC[0], PUBLIC[1], "203.0.113.11", "2001:db8::11"];
    agent.apply(&network).unwrap();
    link.expect(1, &all, true);
    agent.disconnect().unwrap();
    agent.apply(&network).unwrap();
    link.expect(1, &all, false);
    assert!(agent.reconnect());
    agent.apply(&network).unwrap();
    for target in all {
        link.resolves(target, 1);
    }
}

#[test]
fn host_never_proxies_a_reserved_address() {
    let reserved = ["203.0.113.0", "203.0.113.1", "203.0.113.53", "203.0.113.255", "2001:db8::"];
    assert_eq!(provider_config(1).reserved_addresses(), reserved.map(address).into());
    let point_to_point =
        ProviderConfig { addresses: vec!["192.0.2.0/31".parse().unwrap()], ..provider_config(1) };
    assert_eq!(point_to_point.reserved_addresses(), ["203.0.113.1", "203.0.113.53"].map(address).into());

    let link = ProviderLink::new();
    let agent = link.agent(1);
    agent.apply(&tenant(301, 1, &["203.0.113.1", PUBLIC[1]]).on(1)).unwrap();
    agent.apply(&tenant(302, 1, &["203.0.113.11"]).on(1)).unwrap();
    assert_eq!(agent.public_addresses().unwrap(), [address(PUBLIC[1])].into());
}

#[test]
fn traffic_of_a_stacked_provider_interface_is_left_to_the_nic_below() {
    let link = ProviderLink::new();
    let agent = link.agent(1);
    agent.apply(&tenant(301, 1, &PUBLIC).on(1)).unwrap();
    link.resolves(PUBLIC[0], 1);
    assert_eq!(agent.provider_bytes(), None);
}
