//! Bridges, VLAN devices and their neighbours in the calling thread's namespace, through `ip` and `bridge`.

use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::process::Command;

use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::kernel::namespace::run;
use crate::network::mac::Mac;

/// A device, with its place among the others.
#[derive(Debug, Deserialize)]
pub(crate) struct Device {
    #[serde(rename = "ifindex")]
    pub(crate) index: u32,
    #[serde(rename = "ifname")]
    pub(crate) name: String,
    pub(crate) mtu: u32,
    /// The bridge or bond that it is a port of.
    pub(crate) master: Option<String>,
    /// The device that it is stacked on, if that is in the same namespace.
    #[serde(rename = "link")]
    pub(crate) parent: Option<String>,
    flags: Vec<String>,
    address: Option<String>,
    #[serde(default)]
    linkinfo: DeviceKind,
    #[serde(default)]
    addr_info: Vec<DeviceAddress>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct DeviceKind {
    info_kind: String,
    /// The settings, whose names and types depend on the kind.
    info_data: serde_json::Value,
}

#[derive(Debug, Deserialize)]
struct DeviceAddress {
    local: Option<IpAddr>,
}

impl Device {
    pub(crate) fn all() -> io::Result<Vec<Device>> {
        query("ip", &["-details", "address", "show"])
    }

    pub(crate) fn is_bridge(&self) -> bool {
        self.linkinfo.info_kind == "bridge"
    }

    /// Returns whether this is a bridge whose ports pass only the VLANs that they list.
    pub(crate) fn filters_vlans(&self) -> bool {
        self.is_bridge() && self.linkinfo.info_data["vlan_filtering"] == 1
    }

    /// Returns the tag of a VLAN device.
    pub(crate) fn vlan(&self) -> Option<u64> {
        self.linkinfo.info_data["id"].as_u64().filter(|_| self.linkinfo.info_kind == "vlan")
    }

    pub(crate) fn has_flag(&self, flag: &str) -> bool {
        self.flags.iter().any(|own| own == flag)
    }

    pub(crate) fn mac(&self) -> Option<Mac> {
        self.address.as_ref()?.parse().ok().filter(|mac: &Mac| mac.is_unicast())
    }

    /// Returns its addresses, including the link-local ones.
    pub(crate) fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.addr_info.iter().filter_map(|address| address.local)
    }
}

/// Returns the static forwarding entries of all bridges: each port with a MAC address.
pub(crate) fn static_entries() -> io::Result<BTreeSet<(String, Mac)>> {
    #[derive(Deserialize)]
    struct Entry {
        mac: String,
        ifname: String,
        state: Option<String>,
    }
    let entries: Vec<Entry> = query("bridge", &["fdb", "show"])?;
    let fixed = entries.into_iter().filter(|entry| entry.state.as_deref() == Some("static"));
    Ok(fixed.filter_map(|entry| Some((entry.ifname, entry.mac.parse().ok()?))).collect())
}

/// Asks for `address` by ARP or neighbour discovery, and returns whether an earlier request has been answered. The device needs no
/// IPv4 address: its requests are then probes (RFC 5227).
pub(crate) fn resolves(device: &str, address: IpAddr) -> io::Result<bool> {
    let known: Vec<serde_json::Value> =
        query("ip", &["neighbour", "show", &address.to_string(), "dev", device])?;
    if known.iter().any(|entry| entry["lladdr"].is_string()) {
        return Ok(true);
    }
    ip(&format!("neighbour replace {address} dev {device} use\n")).map(|()| false)
}

/// Runs commands of `ip`, one per line, up to the first that fails.
pub(crate) fn ip(script: &str) -> io::Result<()> {
    batch("ip", script)
}

/// Runs commands of `bridge`, one per line, up to the first that fails.
pub(crate) fn bridge(script: &str) -> io::Result<()> {
    batch("bridge", script)
}

fn batch(program: &str, script: &str) -> io::Result<()> {
    if script.is_empty() {
        return Ok(());
    }
    // The last line of a failure gives the position in the script, which says nothing to an operator.
    let first_line =
        |error: io::Error| io::Error::other(error.to_string().lines().next().unwrap_or_default().to_owned());
    run(Command::new(program).args(["-batch", "-"]), script).map(drop).map_err(first_line)
}

fn query<T: DeserializeOwned>(program: &str, arguments: &[&str]) -> io::Result<T> {
    Ok(serde_json::from_slice(&run(Command::new(program).arg("-json").args(arguments), "")?)?)
}
