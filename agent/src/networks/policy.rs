//! The installation's network policy on this host, and the survey of the host's own network that the controllers get in return.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use rempart_mutual_tls::file::write_public;
use rempart_net::{CLEAR_TEXT, HostPolicy, HostSurvey, ProviderLinkSurvey, ProviderNetwork};
use rempart_proto::agent::v1 as wire;

use super::Networks;
use super::encryption::order_from_keys;
use crate::desired::network::{parsed, provider_link};
use crate::layout::DataDir;
use crate::stop::StopSignal;

/// The interval between surveys. It bounds the guests' outage after another program has flushed the host's rules.
const SURVEY_INTERVAL: Duration = Duration::from_secs(10);

/// Reads the stored policy. A host without one waits for the controllers, and gives its guests no uplink until then.
fn load(file: &Path) -> HostPolicy {
    serde_json::from_slice(&fs::read(file).unwrap_or_default()).unwrap_or_default()
}

/// Returns the policy with which the agent starts.
pub(super) fn at_start(data: &DataDir) -> HostPolicy {
    let policy = load(&data.network_policy_file());
    let tunnels = policy.tunnels.or_else(|| order_from_keys(&data.tunnel_keys_dir()));
    HostPolicy { tunnels, ..policy }
}

impl Networks {
    /// Puts the controllers' policy in force, and stores it. Blocks.
    pub fn set_policy(&self, message: &wire::HostPolicy) -> io::Result<()> {
        let last = self.tunnel_order.borrow().clone();
        let order = message.tunnels.as_ref().map(super::encryption::order);
        let policy = HostPolicy {
            tunnels: last.into_iter().chain(order).max_by_key(|order| order.stage.step),
            host_uplink: message.host_uplink,
            servers: parsed(&message.servers).map_err(io::Error::other)?,
            api: parsed(&message.api).map_err(io::Error::other)?,
            provider_networks: message
                .provider_networks
                .iter()
                .map(provider_network)
                .collect::<Result<_, _>>()
                .map_err(io::Error::other)?,
        };
        self.plane.set_policy(policy.clone());
        self.policy_changed.notify_one();
        self.check.send_if_modified(|known| std::mem::replace(known, message.check.clone()) != *known);
        let file = self.data.network_policy_file();
        if policy != load(&file) {
            write_public(&file, &serde_json::to_vec(&policy)?)?;
        }
        // A host confirms only a step that it would still know after a reboot.
        self.tunnel_order.send_if_modified(|known| std::mem::replace(known, policy.tunnels) != *known);
        Ok(())
    }

    /// Adapts the rules to the policy and to the host's configuration, until the agent stops.
    pub(super) async fn follow_policy(self: Arc<Self>, stop: StopSignal) {
        let mut applied = None;
        loop {
            let networks = self.clone();
            let survey = move || {
                networks.take_survey();
                let access =
                    (networks.plane.external_access(), networks.plane.active_generation() == CLEAR_TEXT);
                if applied != Some(access) {
                    networks.forget_applied();
                    networks.notify();
                }
                access
            };
            applied = tokio::task::spawn_blocking(survey).await.ok();
            tokio::select! {
                () = self.policy_changed.notified() => {}
                () = tokio::time::sleep(SURVEY_INTERVAL) => {}
                () = stop.wait() => return,
            }
        }
    }

    fn take_survey(&self) {
        let survey = match self.plane.survey() {
            Ok(survey) => {
                message(survey, self.check_result.lock().clone(), self.tunnel_report.lock().clone())
            }
            Err(error) => return tracing::warn!(%error, "failed to apply the network policy; retrying"),
        };
        if self.reports.survey.borrow().as_ref() != Some(&survey) {
            survey
                .problems
                .iter()
                .for_each(|problem| tracing::warn!(problem, "guests may have no internet access"));
            // The links of bridged networks follow the host's interfaces.
            self.notify();
            self.reports.survey.send_replace(Some(survey));
        }
    }
}

fn provider_network(message: &wire::ProviderNetwork) -> Result<ProviderNetwork, String> {
    Ok(ProviderNetwork {
        name: message.name.clone(),
        link: provider_link(message.link.clone().unwrap_or_default())?,
        mtu: message.mtu,
        blocks: parsed(&message.blocks)?,
        gateways: parsed(&message.gateways)?,
    })
}

fn link_message(survey: ProviderLinkSurvey) -> wire::ProviderLinkSurvey {
    let (interface, vlan) = survey.link.into();
    wire::ProviderLinkSurvey {
        name: survey.name,
        link: Some(wire::ProviderLink { interface, vlan }),
        problem: survey.problem,
        addresses: survey.addresses.iter().map(ToString::to_string).collect(),
        macs: survey.macs.iter().map(ToString::to_string).collect(),
    }
}

fn message(
    survey: HostSurvey,
    check: Option<wire::CheckResult>,
    tunnels: Option<wire::TunnelReport>,
) -> wire::HostSurvey {
    wire::HostSurvey {
        addresses: survey.addresses.iter().map(ToString::to_string).collect(),
        forwards_ipv4: survey.forwards_ipv4,
        forwards_ipv6: survey.forwards_ipv6,
        problems: survey.problems,
        check,
        tunnels,
        provider_links: survey.provider_links.into_iter().map(link_message).collect(),
        routed_blocks: survey.routed_blocks.iter().map(ToString::to_string).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_with_keys_and_a_damaged_policy_sends_no_clear_text() {
        let dir = tempfile::tempdir().unwrap();
        let data = DataDir::new(dir.path());
        fs::write(data.network_policy_file(), "{").unwrap();
        fs::create_dir_all(data.tunnel_keys_dir()).unwrap();
        assert_eq!(at_start(&data).tunnels, None);
        ["9", "10"].iter().for_each(|name| fs::write(data.tunnel_keys_dir().join(name), [0; 32]).unwrap());
        let stage = at_start(&data).tunnels.unwrap().stage;
        assert_eq!((stage.step, stage.previous, stage.active), (0, Some(9), 10));
    }

    #[test]
    fn the_policy_file_of_each_release_is_read_whole() {
        for release in ["cbd8cd2c", "de0ae4b2"] {
            let file = format!(
                "{}/../tests/released/{release}/files/network-policy.json",
                env!("CARGO_MANIFEST_DIR")
            );
            let released: serde_json::Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
            assert_eq!(serde_json::json!(load(Path::new(&file))), released);
        }
    }
}
