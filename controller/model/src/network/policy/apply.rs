//! Applies changes of the network policy, and the network facts of servers.

use std::sync::Arc;

use rempart_api::fleet_network::{NetworkPolicy, NetworkPolicyChange, SMTP, SMTP_ALLOWED};
use rempart_api::{Kind, Urn};

use crate::core::answer::{Answer, Outcome};
use crate::core::command::PutCommand;
use crate::core::command::network::{FleetNetworkState, NetworkCommand};
use crate::core::object::{Detail, HostDetail};
use crate::core::refusal::{FieldError, Refusal};
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;

impl Tx {
    pub(crate) fn fleet_network(&mut self, command: &NetworkCommand) -> Outcome {
        match command {
            NetworkCommand::Initialise(policy) => _ = self.network_state().policy.get_or_insert(*policy),
            NetworkCommand::Change(change) => {
                self.network_state().policy = Some(changed(self.state.network_policy(), change)?);
                self.network_state().tunnels.wants_new_keys |= change.replace_tunnel_keys == Some(true);
            }
            NetworkCommand::Tunnels(stage) => {
                // The opt-out in a restored backup is outdated if the hosts have encrypted since.
                if stage.leads_to_encryption() && self.state.stage_of_hosts() == Some(*stage) {
                    self.network_state()
                        .policy
                        .iter_mut()
                        .for_each(|policy| policy.unencrypted_tunnels = false);
                }
                let now = self.now;
                self.network_state().tunnels.advance(*stage, now);
            }
            NetworkCommand::Controllers(addresses) => self.network_state().controllers.clone_from(addresses),
            NetworkCommand::Health(host, changes) => self.record_health(host, changes),
            NetworkCommand::Fronts(balancer, hosts) => self.set_fronts(*balancer, hosts),
            NetworkCommand::NatHost(gateway, host) => self.set_gateway_host(*gateway, host.as_deref()),
            NetworkCommand::Proxy(host, balancer, state) => self.record_proxy(host, *balancer, *state),
            NetworkCommand::Issued(certificate, issued) => self.record_order(*certificate, Ok(issued)),
            NetworkCommand::OrderFailed(certificate, why) => {
                self.record_order(*certificate, Err((why, None)))
            }
            NetworkCommand::OrderDeferred(certificate, why, until) => {
                self.record_order(*certificate, Err((why, Some(*until))))
            }
            NetworkCommand::Challenges(certificate, challenges) => {
                self.record_challenges(*certificate, challenges)
            }
            NetworkCommand::RenewAt(certificate, old, new) => self.move_renewal(*certificate, *old, *new),
            NetworkCommand::Check => self.network_state().check = Some(self.state.new_check(self.now)),
            NetworkCommand::Checked(host, result) => {
                if self.state.awaits_check_result(host, result) {
                    self.record_on_host(host, |host| host.network_check = Some(result.clone()))?;
                    self.network_state().check.iter_mut().for_each(|round| _ = round.pending.remove(host));
                }
            }
            NetworkCommand::Host(host, uplink) if self.state.knows_uplink(host, uplink) => {}
            NetworkCommand::Host(host, uplink) => {
                let uplink = self.state.accepted_uplink(host, uplink);
                self.record_on_host(host, |host| host.uplink = uplink)?
            }
        }
        Ok(Answer::Done)
    }

    /// Checks the value of the extension [`SMTP`], and returns whether the resource supports it.
    pub(crate) fn check_smtp_value(&self, put: &PutCommand, faults: &mut Vec<FieldError>) -> bool {
        let is_supported =
            put.urn.kind() == Kind::Tenant && self.state.core.version >= ClusterVersion::WITH_NETWORK_POLICY;
        if is_supported
            && put.extensions.get(SMTP).is_some_and(|value| value != SMTP_ALLOWED && value != "default")
        {
            faults.push(FieldError::extension(SMTP, "must be allowed or default"));
        }
        is_supported
    }

    fn network_state(&mut self) -> &mut FleetNetworkState {
        Arc::make_mut(&mut self.state.core.network)
    }

    fn record_on_host(&mut self, host: &str, record: impl FnOnce(&mut HostDetail)) -> Result<(), Refusal> {
        let mut object = (*self.expect(&Urn::global(Kind::Host, host))?).clone();
        if let Detail::Host(detail) = &mut object.detail {
            record(detail);
            self.write(object);
        }
        Ok(())
    }
}

fn changed(mut policy: NetworkPolicy, change: &NetworkPolicyChange) -> Result<NetworkPolicy, Refusal> {
    let refuse = |pointer: &str, why: &str| Err(Refusal::invalid_at(pointer, why));
    policy.host_uplink = change.host_uplink.unwrap_or(policy.host_uplink);
    policy.close_servers = change.close_servers.unwrap_or(policy.close_servers || policy.host_uplink);
    policy.block_smtp = change.block_smtp.unwrap_or(policy.block_smtp);
    policy.underlay_mtu = change.underlay_mtu.unwrap_or(policy.underlay_mtu);
    policy.unencrypted_tunnels = change.unencrypted_tunnels.unwrap_or(policy.unencrypted_tunnels);
    if policy.unencrypted_tunnels && change.replace_tunnel_keys == Some(true) {
        return refuse("/replaceTunnelKeys", "needs encrypted tunnels; turn unencryptedTunnels off");
    }
    if !(1350..=9000).contains(&policy.underlay_mtu) {
        return refuse("/underlayMtu", "must be from 1350 to 9000; with less, guests would have no IPv6");
    }
    if policy.host_uplink && !policy.close_servers {
        return refuse(
            "/closeServers",
            "must stay on while guests use their hosts' uplinks, because hosts trust each other's addresses",
        );
    }
    Ok(policy)
}
