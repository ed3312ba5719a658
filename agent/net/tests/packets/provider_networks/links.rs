//! The link between a network and the operator's interfaces: its survey, its repair, its check, and its effect on the host.

use std::time::{Duration, Instant};

use rempart_net::{HostPolicy, ProviderNetwork};

use super::*;
use crate::leftovers::kernel;

fn offer(site: &Site, link: ProviderLink, mtu: u32, gateways: &[&str]) {
    let (name, blocks) = ("office".to_owned(), vec!["10.0.0.0/24".parse().unwrap()]);
    let network = ProviderNetwork {
        name,
        link,
        mtu,
        blocks,
        gateways: gateways.iter().map(|own| address(own)).collect(),
    };
    site.hosts[0].set_policy(HostPolicy { provider_networks: vec![network], ..HostPolicy::default() });
}

/// Returns the name, MAC address, MTU, master and addresses of each of the host's own interfaces.
fn own_interfaces(host: &str) -> Vec<String> {
    let all: Vec<serde_json::Value> = serde_json::from_str(&ip(&format!("-json -n {host} address"))).unwrap();
    let own = all.iter().filter(|one| !one["ifname"].as_str().unwrap().starts_with("rmp-"));
    own.map(|one| {
        ["ifname", "address", "mtu", "master", "addr_info"].map(|key| one[key].to_string()).join(" ")
    })
    .collect()
}

#[test]
fn no_link_changes_the_hosts_interfaces_and_a_wrong_one_is_reported() {
    let site = Site::new();
    let (host, mut tenant) = (site.lab.host(1), site.tenant(301));
    let before = (own_interfaces(&host), site.lab.namespaces().len());
    let (management, router) = (udp(&host, address("::"), 1), site.router(1));
    for (link, mtu, expected) in [
        (link("br0", None), 1500, ""),
        (link("br0", None), 9100, "The interface br0 has an MTU of 9000."),
        (link("eno2", Some(20)), 1500, "The interface eno2 does not exist."),
        (link("eno1", Some(20)), 1500, "The interface eno1 is a port of br0."),
        (link("under", None), 1500, "The interface under is not a bridge"),
        (link("lo", Some(20)), 1500, "The kernel refuses a device for VLAN 20 on lo"),
    ] {
        offer(&site, link.clone(), mtu, &[]);
        let survey = site.hosts[0].survey().unwrap().provider_links.remove(0);
        let problem = survey.problem.unwrap_or_default();
        assert!(
            problem.starts_with(expected) && problem.is_empty() == expected.is_empty(),
            "{link}: {problem}"
        );
        assert!(
            survey.addresses.contains(&address("10.0.0.251"))
                && survey.macs.contains(&"f2:00:00:00:00:01".parse().unwrap())
        );
        tenant.bridging.as_mut().unwrap().link = Some(link);
        site.hosts[0].apply(&tenant.on(1)).unwrap();
        assert_eq!(own_interfaces(&host), before.0);
        assert_answered(&management, address("10.0.0.1"), &router);
    }
    site.hosts[0].remove(tenant.uid).unwrap();
    assert_eq!((own_interfaces(&host), site.lab.namespaces().len()), before);
}

#[test]
fn a_link_is_repaired_removed_from_a_refused_host_and_otherwise_left_alone() {
    let site = Site::new();
    let (host, mut tenant) = (site.lab.host(1), site.tenant(301));
    let nic = tenant.nic(1, 5, &[]);
    tenant.apply(&site.hosts);
    let (guest, network) = (site.start(&tenant, 1, &nic), tenant.on(1));
    let assert_connected = || {
        site.hosts[0].repair_link(&network).unwrap();
        site.wait_for_ports();
        assert_answered(&guest.udp(1), address("10.0.0.1"), &site.router(1));
    };
    assert_connected();
    // The timers of a bridge keep running.
    let state = || {
        kernel(&site.lab.network(1, tenant.uid))
            .lines()
            .filter(|line| !line.contains("_timer"))
            .collect::<String>()
    };
    let first = state();
    site.lab.data_plane(1).apply(&network).unwrap();
    assert_eq!(state(), first);

    ip(&format!("-n {host} link set rmp-br301 nomaster"));
    assert_connected();
    let has_port = || ip(&format!("-n {host} link")).contains("rmp-br");
    site.hosts[0].disconnect().and_then(|()| site.hosts[0].repair_link(&network)).unwrap();
    assert!(!has_port());
    site.hosts[0].reconnect();
    assert_connected();
    guest.stop();
    site.hosts[0].remove(tenant.uid).unwrap();
    assert!(!has_port());
}

#[test]
fn the_check_finds_a_silent_gateway_and_a_firewall_on_the_bridge() {
    let site = Site::new();
    let (host, before) = (site.lab.host(1), site.lab.namespaces().len());
    let check = |gateways: &[&str], patience: Duration| {
        offer(&site, link("br0", None), 1500, gateways);
        let started = Instant::now();
        let found = inside(&host, || site.hosts[0].check(&[], 1500, &|| started.elapsed() > patience));
        site.hosts[0].end_check().unwrap();
        found.into_iter().map(|failure| failure.message).collect::<Vec<_>>().join("\n")
    };
    assert_eq!(check(&["10.0.0.1", "fd10::1"], TIMEOUT), "");
    let silent = check(&["10.0.0.2"], Duration::from_secs(1));
    assert!(
        silent.starts_with("Provider network office: The gateway 10.0.0.2 does not answer through br0."),
        "{silent}"
    );
    ip(&format!(
        "netns exec {host} nft table inet own {{ chain pass {{ type filter hook forward priority 0; policy drop; }}; }}"
    ));
    assert!(check(&[], TIMEOUT).contains("The host's firewall drops forwarded packets"));
    ip(&format!("netns exec {host} nft add rule inet own pass iifname br0 oifname br0 accept"));
    assert_eq!((check(&[], TIMEOUT), site.lab.namespaces().len()), (String::new(), before));
}
