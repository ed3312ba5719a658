//! The services of the demo's simulated internet: a DNS resolver (dnsmasq), and an ACME certificate authority (Pebble).
//!
//! Both run in the external network, where they reach the public addresses. They start in the background, and are first needed when the
//! demo has finished its script.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::Context as _;
use rempart_lab::pebble::{self, CERTIFICATE_FILE, MANAGEMENT_ADDRESS};
use rempart_lab::{ExternalNetwork, Forwarder, ROUTER, free_port};

use crate::{infrastructure, processes};

/// The domain under which every public address has a name, such as `203-0-113-65.demo.test`.
const DOMAIN: &str = "demo.test";
const PORT_FILE: &str = "pebble.port";
const PROCESSES: [&str; 3] = ["dnsmasq", "pebble", "pebble-forwarder"];

/// Writes the authority's configuration, which the controllers need before it runs.
pub(crate) fn prepare(dir: &Path) -> anyhow::Result<()> {
    let port = free_port()?;
    pebble::prepare(dir, port, None)?;
    Ok(fs::write(dir.join(PORT_FILE), port.to_string())?)
}

fn port(dir: &Path) -> Option<u16> {
    fs::read_to_string(dir.join(PORT_FILE)).ok()?.parse().ok()
}

/// Gives a controller the authority, unless an earlier release has started this demo without one.
pub(crate) fn configure_controller(dir: &Path, controller: &mut Command) {
    if let Some(port) = port(dir) {
        controller.envs(pebble::controller_settings(dir, port));
    }
}

/// Starts the services without waiting for them. The external network must exist.
pub(crate) fn start(dir: &Path) -> anyhow::Result<()> {
    // The network has no way out, so all other names do not exist.
    let resolver = pebble::command(
        dir,
        &format!(
            "/usr/sbin/dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --address=/#/ --synth-domain={DOMAIN},203.0.113.0/24"
        ),
    );
    // Pebble generates its keys at startup, which must not take processor time from the guests.
    let authority = pebble::command(dir, &format!("nice pebble -config pebble.json -dnsserver {ROUTER}:53"));
    let mut forwarder = Command::new(std::env::current_exe()?);
    forwarder.arg("--dir").arg(dir).arg("forward-authority");
    PROCESSES
        .into_iter()
        .zip([resolver, authority, forwarder])
        .try_for_each(|(name, command)| processes::start(dir, name, command).map(drop))
}

/// Lets the controllers reach the authority, until this process is killed.
pub(crate) fn forward(dir: &Path) -> anyhow::Result<()> {
    let port = port(dir).context("this demo has no certificate authority")?;
    Forwarder::default().forward_into(ExternalNetwork::attach(dir).namespace(), port)?;
    loop {
        std::thread::park();
    }
}

/// Saves the root certificate, with which clients verify the automatic certificates, as `ca.pem`.
pub(crate) async fn save_root_certificate(dir: &Path) -> anyhow::Result<()> {
    let fetch = format!(
        "curl -fsS --noproxy * --cacert {0}/{CERTIFICATE_FILE} -o {0}/ca.pem https://{MANAGEMENT_ADDRESS}/roots/0",
        dir.display()
    );
    infrastructure::wait(dir, "the certificate authority", &PROCESSES, || async {
        ExternalNetwork::attach(dir).run(&fetch).map(drop).map_err(|error| error.to_string())
    })
    .await
}
