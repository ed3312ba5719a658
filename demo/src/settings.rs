//! Passes the user's `REMPART_*` settings on to the demo's controllers and agents, also when one is started again later.
//!
//! Invariant: no setting can lead the demo to the data, the keys or the network of a real installation on this server.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

use rempart_lab::write_secret;

const FILE: &str = "settings.json";
const EMPTY_FILE: &str = "empty.toml";

/// The names of the clients' variables, and of the settings that make up the demo's layout, without `REMPART_`.
const RESERVED_NAMES: [&str; 19] = [
    "SERVICE_ACCOUNT",
    "PUBLIC_URL",
    "CLUSTER_VERSION_LIMIT",
    "AGENT_ZONE",
    "AGENT_MEMORY_MIB",
    "SERVER",
    "TOKEN",
    "CA_FILE",
    "TENANT",
    "WORKSPACE",
    "CONTEXT",
    "ALLOW_PLAIN_HTTP",
    "DATABASE_URL",
    "PEERS",
    "REPLICA_ID",
    "OPERATORS",
    "AGENT_CONTROLLERS",
    "AGENT_HOST",
    "AGENT_POOLS",
];

/// The same for parts of names.
const RESERVED_PARTS: [&str; 17] = [
    "PRIVATE_KEY",
    "AUDIT_SYSLOG",
    "BOOT_ID",
    "DEMO_",
    "_CACHE",
    "CONFIG",
    "_DIR",
    "_LISTEN",
    "HTTP_TLS_",
    "TOKEN_FILE",
    "JOIN_TOKEN",
    "AGENT_LIBVIRT_",
    "AGENT_PROVIDER_",
    "AGENT_NETWORK_",
    "AGENT_ROUTED_",
    "AGENT_GPUS",
    "_ADDRESS",
];

/// Returns whether a variable is a setting that the demo's daemons get.
fn is_passed_on(variable: &str) -> bool {
    let Some(name) = variable.strip_prefix("REMPART_") else { return false };
    // The directory of a certificate authority is a URL.
    name == "ACME_DIRECTORY"
        || !RESERVED_NAMES.contains(&name) && !RESERVED_PARTS.iter().any(|part| name.contains(part))
}

/// Saves the settings of this process's environment, and returns their names. They may contain passwords.
pub(crate) fn save(dir: &Path) -> anyhow::Result<Vec<String>> {
    let variables =
        std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    let settings: BTreeMap<_, _> = variables.filter(|(name, _)| is_passed_on(name)).collect();
    write_secret(&dir.join(FILE), &serde_json::to_string(&settings)?)?;
    write_secret(&dir.join(EMPTY_FILE), "")?;
    Ok(settings.into_keys().collect())
}

/// Gives a daemon the saved settings, which take precedence over the demo's own, and keeps it from reading those in `/etc/rempart`.
pub(crate) fn apply(dir: &Path, daemon: &mut Command) -> anyhow::Result<()> {
    let settings: BTreeMap<String, String> = serde_json::from_slice(&fs::read(dir.join(FILE))?)?;
    daemon.envs(settings);
    daemon
        .envs(["REMPART_CONTROLLER_CONFIG", "REMPART_AGENT_CONFIG"].map(|name| (name, dir.join(EMPTY_FILE))));
    Ok(())
}

#[test]
fn settings_are_passed_on_unless_they_locate_an_installation() {
    for name in ["SMTP_URL", "WEBHOOK_NETWORKS", "ACME_DIRECTORY", "ACME_CA_FILE", "LOG", "AGENT_VCPUS"] {
        assert!(is_passed_on(&format!("REMPART_{name}")), "{name}");
    }
    for name in [
        "TOKEN",
        "PRIVATE_KEY_FILE",
        "AUDIT_SYSLOG",
        "DATABASE_URL",
        "DATA_DIR",
        "CONTROLLER_CONFIG",
        "HTTP_LISTEN",
        "AGENT_LIBVIRT_URI",
    ] {
        assert!(!is_passed_on(&format!("REMPART_{name}")), "{name}");
    }
}
