//! Examines whether this host can connect guests to its provider networks, so that the controllers place them only where it can.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::Path;

use super::{LinksState, ProviderLinks, Route};
use crate::error::Error;
use crate::host::policy::ProviderNetwork;
use crate::kernel::bridges::Device;
use crate::network::ProviderLink;
use crate::network::mac::Mac;

/// The state of this host's link to a provider network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProviderLinkSurvey {
    /// Name of the provider network.
    pub name: String,
    /// The link that was examined.
    pub link: ProviderLink,
    /// The reason why guests cannot use the link, with the next step.
    pub problem: Option<String>,
    /// The host's own IP addresses on that network.
    pub addresses: BTreeSet<IpAddr>,
    /// The host's own MAC addresses on that network.
    pub macs: BTreeSet<Mac>,
}

impl ProviderLinks {
    pub(crate) fn survey(&self, networks: &[ProviderNetwork]) -> Result<Vec<ProviderLinkSurvey>, Error> {
        if networks.is_empty() {
            return Ok(Vec::new());
        }
        let (mut state, devices) = (self.state.lock(), self.devices()?);
        let survey = |network: &ProviderNetwork| {
            let link = &network.link;
            let is_named = |device: &Device| device.name == link.interface();
            let is_on_link = |device: &&Device| {
                is_named(device) && link.vlan().is_none()
                    || device
                        .addresses()
                        .any(|address| network.blocks.iter().any(|block| block.contains(&address)))
            };
            let on_link = || devices.iter().filter(is_on_link);
            ProviderLinkSurvey {
                name: network.name.clone(),
                link: link.clone(),
                problem: self.examine(&mut state, network, &devices).err(),
                addresses: on_link().flat_map(Device::addresses).collect(),
                macs: on_link()
                    .chain(devices.iter().filter(|device| is_named(device)))
                    .filter_map(Device::mac)
                    .collect(),
            }
        };
        Ok(networks.iter().map(survey).collect())
    }

    fn examine(
        &self,
        state: &mut LinksState,
        network: &ProviderNetwork,
        devices: &[Device],
    ) -> Result<(), String> {
        let route = Route::find(&network.link, devices)?;
        let (device, name, mtu) = (route.device(), network.link.interface(), network.mtu);
        if !Path::new("/proc/sys/net/bridge").exists() {
            return Err("The kernel module br_netfilter, which security groups need, is not loaded. Run: modprobe br_netfilter".to_owned());
        }
        // A bridge without ports has no carrier until it gets the first guest.
        if !device.has_flag("UP") || !device.is_bridge() && device.has_flag("NO-CARRIER") {
            return Err(format!("The interface {name} is down. Bring it up, and check its cable."));
        }
        if device.mtu < mtu {
            return Err(format!(
                "The interface {name} has an MTU of {}. Raise it to {mtu}, or lower the provider network's mtu.",
                device.mtu
            ));
        }
        // Only the kernel knows whether a device in another namespace has this VLAN, such as the provider interface in the edge.
        if let Route::Nic(nic, vlan) = route
            && !state.allowed_vlans.contains(&(nic.index, vlan))
        {
            let trial = self.ensure_vlan(nic, vlan);
            self.remove_unused_vlans().and(trial).map_err(|error| {
                format!("The kernel refuses a device for {} ({error}). Check that it supports 802.1Q, and that nothing else has this VLAN.", network.link)
            })?;
            state.allowed_vlans.insert((nic.index, vlan));
        }
        Ok(())
    }
}
