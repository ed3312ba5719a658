//! Pebble, a real ACME certificate authority, in the external network of a lab.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::json;

use crate::{ExternalNetwork, write_secret};

/// The address in the external network at which Pebble serves its root certificate.
pub const MANAGEMENT_ADDRESS: &str = "127.0.0.1:999";
/// The file with the certificate of Pebble's own listeners.
pub const CERTIFICATE_FILE: &str = "pebble.pem";

/// Writes the configuration for a directory on `port` of the loopback. Without `lifetime_seconds`, certificates last for years.
pub fn prepare(dir: &Path, port: u16, lifetime_seconds: Option<u32>) -> anyhow::Result<()> {
    let own = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()])?;
    let config = json!({ "pebble": {
        "listenAddress": format!("127.0.0.1:{port}"), "managementListenAddress": MANAGEMENT_ADDRESS,
        "httpPort": 80, "tlsPort": 443, "certificate": CERTIFICATE_FILE, "privateKey": "pebble.key",
        "certificateValidityPeriod": lifetime_seconds,
    } });
    write_secret(&dir.join("pebble.key"), &own.signing_key.serialize_pem())?;
    fs::write(dir.join(CERTIFICATE_FILE), own.cert.pem())?;
    Ok(fs::write(dir.join("pebble.json"), config.to_string())?)
}

/// Returns the settings of a controller that orders its certificates from this authority.
pub fn controller_settings(dir: &Path, port: u16) -> [(&'static str, String); 2] {
    [
        ("REMPART_ACME_DIRECTORY", format!("https://127.0.0.1:{port}/dir")),
        ("REMPART_ACME_CA_FILE", dir.join(CERTIFICATE_FILE).display().to_string()),
    ]
}

/// Returns the command that runs `line` in the external network of `dir`, with Pebble's artificial delays and failures turned off.
pub fn command(dir: &Path, line: &str) -> Command {
    let mut command = Command::new("nsenter");
    command
        .arg(format!("--net={}", ExternalNetwork::attach(dir).namespace().display()))
        .args(line.split(' '))
        .envs([("PEBBLE_VA_NOSLEEP", "1"), ("PEBBLE_WFE_NONCEREJECT", "0")])
        .current_dir(dir);
    command
}
