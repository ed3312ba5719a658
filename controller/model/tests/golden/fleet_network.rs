//! Samples of the entries and rows for the network policy.

use rempart_model::{Command, CoreState, Detail, NetworkCommand, Object};
use serde_json::json;

pub(crate) fn commands() -> impl Iterator<Item = Command> {
    let samples = [
        json!({"initialise": {"hostUplink": true, "closeServers": true}}),
        json!({"change": {"hostUplink": false, "closeServers": false, "blockSmtp": true, "underlayMtu": 1400}}),
        json!({"controllers": {"1": {"public": ["192.0.2.1"], "api": ["[2001:db8::1]:8443"]}}}),
        json!({"host": ["h1", {"addresses": ["192.0.2.2"], "forwardsIpv4": true, "migrationAddress": "192.0.2.2:7445", "routedBlocks": ["198.51.100.0/29"], "problems": ["No route."]}]}),
        json!("check"),
        json!({"checked": ["h1", {"round": "2026-01-01T00:00:00.000Z", "failures": [{"test": "mtu", "peers": ["h2"], "message": "Too small."}]}]}),
    ];
    samples.into_iter().map(|sample| Command::Network(serde_json::from_value(sample).unwrap()))
}

pub(crate) fn tunnel_commands() -> impl Iterator<Item = Command> {
    let stage = json!({"step": 4, "active": 1, "next": 2});
    let samples = [
        json!({"initialise": {"unencryptedTunnels": true}}),
        json!({"change": {"unencryptedTunnels": false, "replaceTunnelKeys": true}}),
        json!({"tunnels": stage}),
        json!({"host": ["h1", {"tunnels": {"stage": stage, "keys": {"1": "a2V5"}, "passedProbe": 7, "failures": []}}]}),
    ];
    samples.into_iter().map(|sample| Command::Network(serde_json::from_value(sample).unwrap()))
}

/// Returns a host that has made the reports of [`commands`].
pub(crate) fn host_row(objects: &[Object]) -> Object {
    let mut host = objects.iter().find(|object| matches!(object.detail, Detail::Host(_))).unwrap().clone();
    for command in commands() {
        let (Command::Network(command), Detail::Host(detail)) = (command, &mut host.detail) else {
            unreachable!()
        };
        match *command {
            NetworkCommand::Host(_, uplink) => detail.uplink = uplink,
            NetworkCommand::Checked(_, result) => detail.network_check = Some(result),
            _ => {}
        }
    }
    host
}

pub(crate) fn core_row() -> CoreState {
    let network = json!({
        "policy": {"hostUplink": true, "closeServers": true},
        "controllers": {"1": {"public": ["192.0.2.1"], "api": ["192.0.2.1:8443"]}},
        "check": {"startedAt": "2026-01-01T00:00:00.000Z", "pending": ["h1"]},
    });
    CoreState { network: serde_json::from_value(network).unwrap(), ..CoreState::default() }
}
