//! Puts the orders for the tunnels' encryption in force, and probes the paths of their newest generation.
//!
//! The probes are pings through a VXLAN of their own, so they meet the same firewalls as guests' packets, also after their decryption.
//! That VXLAN stays, so that the kernel answers the peers' probes at any time.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::DataPlane;
use super::check::tunnel::{TestTunnel, inner_address, ping};
use super::check::{CheckFailure, IsOver};
use crate::encryption::{EncryptionError, PORTS, overhead, port, probe_port};
use crate::error::{Error, ErrorContext as _};
use crate::host::tunnel_order::{CLEAR_TEXT, KeyGeneration, TunnelOrder, TunnelPeer};
use crate::kernel::links::VXLAN_PORT;
use crate::kernel::namespace::in_namespace;

const PROBE: TestTunnel = TestTunnel { name: "probe", vni: 4094 };

impl DataPlane {
    /// Returns the generation with which this host sends. After it has changed to or from clear text, all networks must be applied again.
    pub fn active_generation(&self) -> KeyGeneration {
        self.policy.get().tunnels.as_ref().map_or(CLEAR_TEXT, |order| order.stage.active)
    }

    /// Puts an order in force, with this host's private keys in Base64.
    ///
    /// # Errors
    /// When the kernel rejects the rules, or the host cannot encrypt.
    pub fn encrypt_tunnels(
        &self,
        order: &TunnelOrder,
        keys: &BTreeMap<KeyGeneration, String>,
    ) -> Result<(), EncryptionError> {
        let outcome = self.encryption.apply(order, keys);
        if let Err(EncryptionError::Rules(_)) = outcome {
            return outcome;
        }
        match order.stage.probed() {
            Some(generation) => {
                let hosts = order.peers.iter().map(|peer| peer.address).filter(|peer| self.is_peer(*peer));
                self.open_test_tunnel(
                    PROBE,
                    &hosts.collect(),
                    order.underlay_mtu,
                    Some(probe_port(port(generation))),
                )?;
            }
            None => self.close_test_tunnel(PROBE)?,
        }
        outcome
    }

    /// Sends full-size packets to the peers that are not in `reached`, until they have answered or `is_over` holds. Adds those
    /// that have, and returns the faults of the others. The order must be in force.
    ///
    /// # Errors
    /// When the probes cannot be sent.
    pub fn probe_tunnels(
        &self,
        order: &TunnelOrder,
        reached: &mut BTreeSet<TunnelPeer>,
        is_over: IsOver<'_>,
    ) -> Result<Vec<CheckFailure>, Error> {
        let Some(generation) = order.stage.probed() else { return Ok(Vec::new()) };
        let (local, mtu) = (self.host.tunnel_address, order.underlay_mtu);
        // Hosts with different IP versions have no tunnel in clear text either.
        let peers = order.peers_of(local, generation).filter(|peer| self.is_peer(peer.address));
        let peers = Vec::from_iter(peers.filter(|peer| !reached.contains(*peer)));
        let hosts: BTreeSet<IpAddr> = peers.iter().map(|peer| peer.address).collect();
        let largest = in_namespace(&self.test_namespace(PROBE).path(), || {
            ping(local, &hosts, mtu, is_over).with_action(|| "probe the encrypted tunnels".to_owned())
        })?;
        let mut failures = Vec::new();
        for peer in peers {
            let message = match (largest.get(&inner_address(peer.address)), generation) {
                (Some(size), _) if *size >= mtu => {
                    reached.insert(peer.clone());
                    continue;
                }
                (None, CLEAR_TEXT) => {
                    format!("No packet returns in clear text. Allow UDP port {VXLAN_PORT} between the hosts.")
                }
                (Some(_), CLEAR_TEXT) => {
                    format!("Packets of {mtu} bytes are lost. Raise the MTU of the interfaces and switches.")
                }
                (None, _) => format!(
                    "No encrypted packet returns. Allow the UDP ports {} and {} between the hosts, and {VXLAN_PORT} from their interfaces rmp-wg*.",
                    PORTS[0], PORTS[1]
                ),
                (Some(_), _) => format!(
                    "Large encrypted packets are lost. Allow IP fragments between the hosts, or give their network an MTU of {}.",
                    mtu + overhead(local)
                ),
            };
            failures.push(CheckFailure { test: "tunnel", peers: vec![peer.name.clone()], message });
        }
        Ok(CheckFailure::merged(failures))
    }
}
