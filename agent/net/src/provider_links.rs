//! Links the namespace of a bridged network to a provider network of the operator's site.
//!
//! ```text
//!   a bridge          site ══════════════ rmp-brVNI ── the operator's bridge
//!   a VLAN on it      site ── trunk ═════ rmp-brVNI ── the operator's bridge
//!   a VLAN on a NIC   site ══════════════ rmp-brVNI ── bridge ── VLAN device ── the operator's NIC or bond
//!                     in the network      └─ in the namespace `vlans` ─┘
//! ```
//!
//! A NIC can have only one device for each VLAN, so the networks of all tenants share it through a bridge.
//!
//! Invariant: no device of the operator is moved, enslaved or reconfigured, and none loses frames, its MAC address or its MTU. A
//! mistake in a provider network therefore cannot cut the host off (`docs/design/networks.md`).

pub(crate) mod survey;

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::error::{Error, ErrorContext as _};
use crate::host::HostConfig;
use crate::kernel::bridges::{self, Device, ip};
use crate::kernel::links::{self, with_links};
use crate::kernel::namespace::{Namespace, in_namespace, sysctl};
use crate::network::ProviderLink;
use crate::network::reserved::SITE;

/// The name prefix of the ports that lead to networks. Operators refer to it in their firewalls, so it must not change.
pub(crate) const PORT_PREFIX: &str = "rmp-br";

/// The MAC address of those ports. A bridge adopts the lowest address among its ports, and this is the highest.
const PORT_MAC: &str = "fe:ff:ff:ff:ff:ff";

/// The network's end of the veth pair, if a VLAN device is stacked on it.
const TRUNK: &str = "trunk";

/// The links of a host.
#[derive(Debug, Clone)]
pub(crate) struct ProviderLinks {
    host: HostConfig,
    /// Networks share the VLAN devices, so the lock is held during every change.
    state: Arc<Mutex<LinksState>>,
}

#[derive(Debug, Default)]
struct LinksState {
    /// Whether the controllers refuse this host.
    is_disconnected: bool,
    /// The VLAN devices that the kernel has allowed: the index of a NIC, with a tag.
    allowed_vlans: BTreeSet<(u32, u32)>,
}

/// A safe way to reach a provider network.
#[derive(Clone, Copy)]
enum Route<'a> {
    Bridge(&'a Device, Option<u32>),
    Nic(&'a Device, u32),
}

impl<'a> Route<'a> {
    /// Finds the way for `link` among the host's devices. The error tells the operator why there is none.
    fn find(link: &ProviderLink, devices: &'a [Device]) -> Result<Route<'a>, String> {
        let name = link.interface();
        let Some(device) = devices.iter().find(|device| device.name == name) else {
            return Err(format!(
                "The interface {name} does not exist. Create it, or name the host's interface in hostInterfaces."
            ));
        };
        if device.is_bridge() {
            return Ok(Route::Bridge(device, link.vlan()));
        }
        // A VLAN device would take its frames before the master sees them, and the host may be reached through that master.
        if let Some(master) = &device.master {
            return Err(format!(
                "The interface {name} is a port of {master}. Name {master} as the interface instead."
            ));
        }
        let Some(vlan) = link.vlan() else {
            return Err(format!(
                "The interface {name} is not a bridge, and Rempart takes over no interface. Set a VLAN, or add {name} to a bridge and name \
                 that bridge."
            ));
        };
        match devices
            .iter()
            .find(|own| own.parent.as_deref() == Some(name) && own.vlan() == Some(vlan.into()))
        {
            Some(Device { name: own, .. }) => Err(format!(
                "The host's own interface {own} has {link}. Delete {own} if it is unused, or add it to a bridge and name that bridge \
                 without a VLAN."
            )),
            None => Ok(Route::Nic(device, vlan)),
        }
    }

    fn device(self) -> &'a Device {
        let (Route::Bridge(device, _) | Route::Nic(device, _)) = self;
        device
    }

    /// Describes everything that a link is built from. The text is stored with the link, so that any change rebuilds it.
    fn label(self, mtu: u32) -> String {
        let vlan = match self {
            Route::Bridge(_, vlan) => vlan.unwrap_or_default(),
            Route::Nic(_, vlan) => vlan,
        };
        let device = self.device();
        format!(
            "index {} mtu {} filters {} vlan {vlan} guests {mtu}",
            device.index,
            device.mtu,
            device.filters_vlans()
        )
    }
}

impl ProviderLinks {
    pub(crate) fn new(host: HostConfig) -> ProviderLinks {
        ProviderLinks { host, state: Arc::default() }
    }

    /// Sets whether [`ProviderLinks::connect`] removes links instead of creating them.
    pub(crate) fn set_disconnected(&self, is_disconnected: bool) {
        self.state.lock().is_disconnected = is_disconnected;
    }

    fn vlans(&self) -> Namespace {
        Namespace::named(format!("{}-vlans", self.host.name), self.host.mounts_of)
    }

    fn devices(&self) -> Result<Vec<Device>, Error> {
        in_namespace(&self.host.namespace, || {
            Device::all().with_action(|| "list the host's interfaces".to_owned())
        })
    }

    /// Gives the namespace at `path` the device [`SITE`], or removes that if the host has no safe way to `link`. `number` makes the
    /// name of the other end unique. Returns whether the device is new.
    pub(crate) fn connect(
        &self,
        path: &Path,
        number: &str,
        link: Option<&ProviderLink>,
        mtu: u32,
    ) -> Result<bool, Error> {
        let (state, devices, port) = (self.state.lock(), self.devices()?, format!("{PORT_PREFIX}{number}"));
        let route = link.filter(|_| !state.is_disconnected).and_then(|link| Route::find(link, &devices).ok());
        let read_label =
            || with_links(|_, links| Ok(links.get(SITE).or(links.get(TRUNK)).map(|link| link.alias.clone())));
        let label =
            in_namespace(path, || read_label().with_action(|| "read the link to the site".to_owned()))?;
        // A reload of the host's network configuration may release the port from its bridge.
        let is_released = matches!(route, Some(Route::Bridge(bridge, _))
            if !devices.iter().any(|own| own.name == port && own.master.as_ref() == Some(&bridge.name)));
        if label == route.map(|route| route.label(mtu)) && !is_released {
            return Ok(false);
        }
        self.unplug(path)?;
        let Some(route) = route else { return Ok(false) };
        self.plug(path, &port, route, mtu).with_action(|| format!("connect to {}", route.device().name))?;
        Ok(true)
    }

    /// Removes the link of the namespace at `path`, if it has one.
    pub(crate) fn remove(&self, path: &Path) -> Result<(), Error> {
        let _exclusive = self.state.lock();
        self.unplug(path)
    }

    fn plug(&self, path: &Path, port: &str, route: Route<'_>, mtu: u32) -> io::Result<()> {
        let pair = |inner: &str, master: &str, port_mtu: u32| {
            ip(&format!(
                "link add name {port} address {PORT_MAC} mtu {port_mtu} type veth peer name {inner} mtu {mtu} netns {}\n\
                 link set dev {port} addrgenmode none\n\
                 link set dev {port} master {master} up\n",
                path.display()
            ))
        };
        let mut inside = String::new();
        match route {
            Route::Bridge(bridge, vlan) => {
                within(&self.host.namespace, || {
                    // A bridge adopts the lowest MTU among its ports.
                    pair(if vlan.is_some() { TRUNK } else { SITE }, &bridge.name, bridge.mtu)?;
                    let listed = vlan.filter(|_| bridge.filters_vlans());
                    listed
                        .map_or(Ok(()), |vlan| bridges::bridge(&format!("vlan add dev {port} vid {vlan}\n")))
                })?;
                inside.extend(vlan.map(|vlan| {
                    format!("link set dev {TRUNK} addrgenmode none\nlink set dev {TRUNK} up\nlink add link {TRUNK} name {SITE} type vlan id {vlan}\n")
                }));
            }
            Route::Nic(nic, vlan) => {
                let bridge = self.ensure_vlan(nic, vlan)?;
                within(&self.vlans().path(), || pair(SITE, &bridge, mtu))?;
            }
        }
        // The label comes last, so that an interrupted attempt is repeated.
        within(path, || {
            ip(&inside)?;
            with_links(|netlink, links| {
                links::set_alias(
                    netlink,
                    links.get(SITE).ok_or(io::ErrorKind::NotFound)?.index,
                    &route.label(mtu),
                )
            })
        })
    }

    /// Creates the device for a VLAN on a NIC and the bridge on it, unless they exist. Returns the name of the bridge.
    fn ensure_vlan(&self, nic: &Device, vlan: u32) -> io::Result<String> {
        let (namespace, [device, bridge]) =
            (self.vlans(), ["v", "b"].map(|kind| format!("{kind}{:x}.{vlan}", nic.index)));
        if !namespace.exists() {
            namespace.create()?;
        }
        let path = namespace.path();
        let present = within(&path, || {
            // The namespace takes no part in the site's network, and filters nothing.
            sysctl("ipv6/conf/default/disable_ipv6", "1")?;
            sysctl("bridge/bridge-nf-call-iptables", "0")?;
            sysctl("bridge/bridge-nf-call-ip6tables", "0")?;
            with_links(|_, links| Ok([&device, &bridge].map(|name| links.contains_key(name))))
        })?;
        if !present[0] {
            let add = format!(
                "link add link {} name {device} netns {} type vlan id {vlan}\n",
                nic.name,
                path.display()
            );
            within(&self.host.namespace, || ip(&add))?;
        }
        let add = if present[1] {
            String::new()
        } else {
            format!("link add name {bridge} type bridge mcast_snooping 0\n")
        };
        let script = format!(
            "{add}link set dev {device} mtu {} master {bridge} up\nlink set dev {bridge} up\n",
            nic.mtu
        );
        within(&path, || ip(&script)).map(|()| bridge)
    }

    fn unplug(&self, path: &Path) -> Result<(), Error> {
        // Deleting one end of a veth pair also deletes the other, and any VLAN device on it.
        let delete = || {
            with_links(|netlink, links| {
                links.get(TRUNK).or(links.get(SITE)).map_or(Ok(()), |link| links::delete(netlink, link.index))
            })
        };
        within(path, delete)
            .and_then(|()| self.remove_unused_vlans())
            .with_action(|| "remove the link to the site".to_owned())
    }

    /// Gives the VLANs that no network uses back to the operator.
    fn remove_unused_vlans(&self) -> io::Result<()> {
        let namespace = self.vlans();
        if !namespace.exists() {
            return Ok(());
        }
        let is_empty = within(&namespace.path(), || {
            let devices = Device::all()?;
            let ports = devices.iter().filter(|device| device.name.starts_with(PORT_PREFIX));
            let used: BTreeSet<&String> = ports.filter_map(|port| port.master.as_ref()).collect();
            let is_unused = |device: &&Device| {
                (device.is_bridge() || device.vlan().is_some())
                    && !used.contains(device.master.as_ref().unwrap_or(&device.name))
            };
            // The kernel would delete them with the namespace, but asynchronously, and the VLAN may be needed again at once.
            ip(&devices
                .iter()
                .filter(is_unused)
                .map(|device| format!("link delete dev {}\n", device.name))
                .collect::<String>())?;
            Ok(used.is_empty())
        })?;
        if is_empty { Ok(namespace.delete()?) } else { Ok(()) }
    }
}

/// Like [`in_namespace`], for work whose caller names the action.
fn within<T: Send>(path: &Path, work: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
    in_namespace(path, || Ok(work()))?
}
