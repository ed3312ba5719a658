//! Reads the network configuration that the operator has given the host: addresses, default routes, resolvers and firewalls.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::process::Command;
use std::{fs, io};

use ipnet::IpNet;
use serde::Deserialize;

use crate::kernel::namespace::run;
use crate::provider_links::survey::ProviderLinkSurvey;
use crate::uplink::DEVICE_PREFIX;

/// The files that name the host's resolvers. With systemd-resolved, the first has only its stub on the loopback interface.
const RESOLVER_FILES: [&str; 2] = ["/etc/resolv.conf", "/run/systemd/resolve/resolv.conf"];

/// The facts about a host's own network that its agent reports.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HostSurvey {
    /// The addresses of its interfaces.
    pub addresses: BTreeSet<IpAddr>,
    /// Whether guests can use its uplink for IPv4.
    pub forwards_ipv4: bool,
    /// Whether guests can use its uplink for IPv6.
    pub forwards_ipv6: bool,
    /// The obstacles for guests that use its uplink, each with the next step.
    pub problems: Vec<String>,
    /// The public blocks that the provider routes to it.
    pub routed_blocks: Vec<IpNet>,
    /// The state of its links to provider networks.
    pub provider_links: Vec<ProviderLinkSurvey>,
}

/// An interface, as `ip -json address` lists it.
#[derive(Debug, Deserialize)]
pub(crate) struct Interface {
    pub(crate) ifname: String,
    #[serde(default)]
    addr_info: Vec<InterfaceAddress>,
}

#[derive(Debug, Deserialize)]
struct InterfaceAddress {
    local: IpAddr,
}

impl Interface {
    /// Lists the interfaces of the calling thread's namespace.
    pub(crate) fn all() -> io::Result<Vec<Interface>> {
        Ok(serde_json::from_slice(&run(Command::new("ip").args(["-json", "address"]), "")?)?)
    }

    pub(crate) fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.addr_info.iter().map(|address| address.local).filter(is_routable)
    }
}

fn is_routable(address: &IpAddr) -> bool {
    let is_link_local = matches!(address, IpAddr::V6(address) if address.is_unicast_link_local());
    !address.is_loopback() && !address.is_unspecified() && !is_link_local
}

/// Returns whether the calling thread's namespace has a default route for IPv4, and for IPv6.
pub(crate) fn default_routes() -> io::Result<[bool; 2]> {
    let exists = |version: &str| {
        run(
            Command::new("ip").args([version, "route", "show", "default", "table", "all", "type", "unicast"]),
            "",
        )
        .map(|routes| !routes.is_empty())
    };
    Ok([exists("-4")?, exists("-6")?])
}

/// Returns the host's resolvers that packets can be forwarded to.
pub(crate) fn resolvers() -> Vec<IpAddr> {
    let mut files =
        RESOLVER_FILES.iter().map(|file| name_servers(&fs::read_to_string(file).unwrap_or_default()));
    files.find(|servers| !servers.is_empty()).unwrap_or_default()
}

fn name_servers(configuration: &str) -> Vec<IpAddr> {
    let values = configuration
        .lines()
        .filter_map(|line| line.trim().strip_prefix("nameserver")?.split_whitespace().next());
    values.filter_map(|value| value.parse().ok()).filter(is_routable).collect()
}

/// Describes the firewalls of the calling thread's namespace that drop forwarded packets and make no exception for guests.
///
/// A packet must pass every table, so Rempart's own rules cannot override these.
///
/// # Errors
/// When the rules cannot be listed.
pub fn firewall_problems() -> io::Result<Vec<String>> {
    problems_for(DEVICE_PREFIX)
}

/// Returns whether such a firewall makes no exception for `device`.
pub(crate) fn drops_forwarded_packets(device: &str) -> io::Result<bool> {
    problems_for(device).map(|problems| !problems.is_empty())
}

fn problems_for(device: &str) -> io::Result<Vec<String>> {
    let rules = run(Command::new("nft").args(["--terse", "--stateless", "list", "ruleset"]), "")?;
    let rules = String::from_utf8_lossy(&rules);
    let mut problems: Vec<String> =
        rules.split("\n}\n").filter_map(|table| table_problem(table, device)).collect();
    for (program, tables) in
        [("iptables-legacy", "ip_tables_names"), ("ip6tables-legacy", "ip6_tables_names")]
    {
        // Listing a legacy table would create it.
        if fs::read_to_string(format!("/proc/thread-self/net/{tables}"))
            .is_ok_and(|names| names.contains("filter"))
        {
            let rules = run(&mut Command::new(format!("{program}-save")), "").unwrap_or_default();
            let rules = String::from_utf8_lossy(&rules);
            let drops = [":FORWARD DROP", "-A FORWARD -j DROP", "-A FORWARD -j REJECT"]
                .iter()
                .any(|rule| rules.contains(rule));
            problems.extend(
                (drops && !has_exceptions(&rules, device, ["-i ", "-o "]))
                    .then(|| iptables_problem(program, &rules)),
            );
        }
    }
    Ok(problems)
}

/// Returns whether the rules name `device` in both directions.
fn has_exceptions(rules: &str, device: &str, directions: [&str; 2]) -> bool {
    directions
        .iter()
        .all(|direction| rules.lines().any(|rule| rule.contains(direction) && rule.contains(device)))
}

fn table_problem(table: &str, device: &str) -> Option<String> {
    let name = table.lines().find_map(|line| line.strip_prefix("table ")?.split(" {").next())?;
    if !(name.starts_with("ip") || name.starts_with("inet"))
        || has_exceptions(table, device, ["iifname", "oifname"])
    {
        return None;
    }
    let drops_all = |line: &str| {
        let statement = line.trim().trim_start_matches("counter ");
        statement.contains("policy drop") || statement.starts_with("drop") || statement.starts_with("reject")
    };
    let chain = table
        .split("\tchain ")
        .find(|chain| chain.contains("hook forward") && chain.lines().any(drops_all))?;
    Some(match (name, chain.split(' ').next()?) {
        ("ip filter", "FORWARD") => iptables_problem("iptables", table),
        ("ip6 filter", "FORWARD") => iptables_problem("ip6tables", table),
        (_, chain) => format!(
            "The chain {chain} of the nftables table {name} drops the guests' traffic. Add these rules at its start: \
             iifname \"{DEVICE_PREFIX}*\" accept; oifname \"{DEVICE_PREFIX}*\" accept"
        ),
    })
}

fn iptables_problem(program: &str, rules: &str) -> String {
    let (owner, chain) =
        if rules.contains("DOCKER-USER") { ("Docker's", "DOCKER-USER") } else { ("The host's", "FORWARD") };
    let [from, to] =
        ["-i", "-o"].map(|side| format!("{program} -I {chain} {side} {DEVICE_PREFIX}+ -j ACCEPT"));
    format!(
        "{owner} firewall rules drop the guests' traffic. Allow it, also at each boot, with: {from}; {to}"
    )
}

#[test]
fn only_routable_name_servers_are_used() {
    let file = "# nameserver 192.0.2.1\nnameserver 127.0.0.53\nnameserver fe80::1%eth0\n nameserver\t192.0.2.53 # main\r\n";
    assert_eq!(name_servers(file), [IpAddr::from([192, 0, 2, 53])]);
}
