//! Tests that the gateways of each provider network answer through this host's link, which shows that the switch port carries it.

use std::net::IpAddr;
use std::path::Path;
use std::{fs, io, thread};

use super::{CheckFailure, IsOver, probe};
use crate::data_plane::DataPlane;
use crate::error::{Error, ErrorContext as _};
use crate::host::policy::ProviderNetwork;
use crate::kernel::bridges;
use crate::kernel::namespace::{Namespace, in_namespace, sysctl};
use crate::network::reserved::{LOOPBACK, SITE};
use crate::uplink::survey::drops_forwarded_packets;

pub(super) const TEST: &str = "provider-network";

impl DataPlane {
    pub(super) fn check_provider_networks(&self, is_over: IsOver<'_>) -> Result<Vec<CheckFailure>, Error> {
        let policy = self.policy.get();
        let surveys = self.provider_links.survey(&policy.provider_networks)?;
        let check = |position: usize, network: &ProviderNetwork, problem: Option<String>| {
            let faults = problem
                .map_or_else(|| self.check_site(position, network, is_over), |problem| Ok(vec![problem]));
            let faults = faults.unwrap_or_else(|error| vec![format!("The test could not run: {error}.")]);
            Vec::from_iter(faults.iter().map(|fault| {
                CheckFailure::new(TEST, None, format!("Provider network {}: {fault}", network.name))
            }))
        };
        // Each test may take all the time that there is.
        Ok(thread::scope(|scope| {
            let networks = policy.provider_networks.iter().zip(surveys).enumerate();
            let tests = Vec::from_iter(networks.map(|(position, (network, survey))| {
                scope.spawn(move || check(position, network, survey.problem))
            }));
            tests
                .into_iter()
                .flat_map(|test| test.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
                .collect()
        }))
    }

    /// Returns the faults of a link that the survey has found usable.
    fn check_site(
        &self,
        position: usize,
        network: &ProviderNetwork,
        is_over: IsOver<'_>,
    ) -> Result<Vec<String>, Error> {
        let link = &network.link;
        let filters =
            || filters_bridge(link.interface()).with_action(|| "read the host's firewall".to_owned());
        let mut faults = Vec::from_iter(in_namespace(&self.host.namespace, filters)?.then(|| {
            format!(
                "The host's firewall drops forwarded packets, and also sees those that cross {}. Allow them, or set \
                 net.bridge.bridge-nf-call-iptables and net.bridge.bridge-nf-call-ip6tables to 0.",
                link.interface()
            )
        }));
        if network.gateways.is_empty() {
            return Ok(faults);
        }
        let namespace = Namespace::named(format!("{}-probe{position}", self.host.name), self.host.mounts_of);
        if !namespace.exists() {
            namespace.create()?;
        }
        let silent = self.silent_gateways(&namespace.path(), position, network, is_over);
        self.provider_links.remove(&namespace.path()).and_then(|()| namespace.delete())?;
        faults.extend(silent?.into_iter().map(|gateway| {
            format!("The gateway {gateway} does not answer through {link}. Check its address, and that the switch port carries this network.")
        }));
        Ok(faults)
    }

    fn silent_gateways(
        &self,
        path: &Path,
        position: usize,
        network: &ProviderNetwork,
        is_over: IsOver<'_>,
    ) -> Result<Vec<IpAddr>, Error> {
        // The probe takes no address of the site, and has only a link-local one.
        in_namespace(path, || {
            ["accept_ra", "accept_dad"]
                .iter()
                .try_for_each(|name| sysctl(&format!("ipv6/conf/default/{name}"), "0"))
        })?;
        self.provider_links.connect(path, &format!("p{position}"), Some(&network.link), network.mtu)?;
        in_namespace(path, || {
            // Without the routes of its loopback device, the kernel takes every IPv4 address for a broadcast address.
            bridges::ip(&format!("link set dev {LOOPBACK} up\nlink set dev {SITE} up\n"))
                .with_action(|| "send probes".to_owned())?;
            Ok(probe(network.gateways.clone(), is_over, |gateway| {
                bridges::resolves(SITE, *gateway).unwrap_or_default()
            }))
        })
    }
}

/// Returns whether `interface` is a bridge whose frames the host's firewall drops. Probes cannot show that, because ARP bypasses it.
fn filters_bridge(interface: &str) -> io::Result<bool> {
    let is_on = |name: &str| {
        fs::read_to_string(format!("/proc/sys/net/bridge/bridge-nf-call-{name}"))
            .is_ok_and(|value| value.trim() == "1")
    };
    let is_bridge = || {
        Ok::<_, io::Error>(
            bridges::Device::all()?.iter().any(|device| device.name == interface && device.is_bridge()),
        )
    };
    Ok((is_on("iptables") || is_on("ip6tables")) && is_bridge()? && drops_forwarded_packets(interface)?)
}
