//! The monitor map, and the `mon_host` line of a `ceph.conf`.
//!
//! Each monitor is listed with one address, that of protocol v2 if it has one. No `v2:` prefix is written: libvirt cannot pass
//! one on, and librados infers the protocol from a standard port and tries both on any other.

use std::net::SocketAddr;

use serde::Deserialize;
use uuid::Uuid;

/// The output of `ceph mon dump`.
#[derive(Deserialize)]
pub(crate) struct MonitorMap {
    pub(crate) fsid: Uuid,
    pub(crate) mons: Vec<Monitor>,
}

#[derive(Deserialize)]
pub(crate) struct Monitor {
    pub(crate) name: String,
    public_addrs: AddressList,
}

#[derive(Deserialize)]
struct AddressList {
    addrvec: Vec<Endpoint>,
}

#[derive(Deserialize)]
struct Endpoint {
    #[serde(rename = "type")]
    protocol: String,
    addr: SocketAddr,
}

impl Monitor {
    pub(crate) fn address(&self) -> Option<SocketAddr> {
        let endpoints = &self.public_addrs.addrvec;
        let preferred = endpoints.iter().find(|endpoint| endpoint.protocol == "v2");
        preferred.or(endpoints.first()).map(|endpoint| endpoint.addr)
    }
}

impl MonitorMap {
    /// Returns the monitors' addresses, sorted.
    pub(crate) fn addresses(&self) -> Vec<SocketAddr> {
        let mut addresses: Vec<_> = self.mons.iter().filter_map(Monitor::address).collect();
        addresses.sort();
        addresses
    }
}

/// Returns the value of an option in a configuration that this crate wrote.
pub(crate) fn option<'a>(config: &'a str, name: &str) -> Option<&'a str> {
    config.lines().find_map(|line| {
        let (key, value) = line.split_once('=')?;
        (key.trim() == name).then(|| value.trim())
    })
}

/// Returns the monitors that a configuration lists, or `None` if the line is missing or malformed.
pub(crate) fn listed_in(config: &str) -> Option<Vec<SocketAddr>> {
    option(config, "mon_host")?.split(',').map(|address| address.trim().parse().ok()).collect()
}

pub(crate) fn config_line(monitors: &[SocketAddr]) -> String {
    format!("mon_host = {}", monitors.iter().map(SocketAddr::to_string).collect::<Vec<_>>().join(","))
}

/// Returns `config` with another list of monitors. All other lines are kept, including the operator's.
pub(crate) fn replace_in(config: &str, monitors: &[SocketAddr]) -> String {
    let replace = |line: &str| match option(line, "mon_host") {
        Some(_) => config_line(monitors) + "\n",
        None => format!("{line}\n"),
    };
    config.lines().map(replace).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replacing_monitors_keeps_other_options() {
        let monitors = ["192.0.2.1:3300", "[2001:db8::1]:6789"].map(|text| text.parse().expect("an address"));
        let config = replace_in(
            "[global]\n# mon_host = x\nmon_host = 192.0.2.9:3300\nms_client_mode = secure\n",
            &monitors,
        );
        assert_eq!(listed_in(&config).expect("a list"), monitors);
        assert_eq!(option(&config, "ms_client_mode"), Some("secure"));
    }
}
