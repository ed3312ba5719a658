//! The demo's mailbox and webhook receiver, for trying notifications. Nothing leaves this server.

use std::fs;
use std::path::Path;
use std::process::Command;

use rempart_lab::free_port;

use crate::processes;

const SCRIPT: &str = include_str!("inbox.py");
const PORT_FILE: &str = "inbox.port";
const MAIL_ADDRESS: &str = "127.0.0.1";
/// Webhooks may reach every port of this address, so it is not the one on which other programs listen.
const RECEIVER_ADDRESS: &str = "127.0.0.2";

/// Starts the inbox without waiting for it. Notifications are retried.
pub(crate) fn start(dir: &Path) -> anyhow::Result<()> {
    let port = free_port()?.to_string();
    fs::write(dir.join(PORT_FILE), &port)?;
    // Only Debian's Python has its packages.
    let mut command = Command::new("/usr/bin/python3");
    command.args(["-c", SCRIPT, MAIL_ADDRESS, &port, RECEIVER_ADDRESS]);
    processes::start(dir, "inbox", command).map(drop)
}

/// Returns the URL that receives webhooks and shows all messages.
pub(crate) fn url(dir: &Path) -> anyhow::Result<String> {
    Ok(format!("http://{RECEIVER_ADDRESS}:{}", fs::read_to_string(dir.join(PORT_FILE))?))
}

/// Lets a controller send its e-mails to the inbox.
pub(crate) fn configure_mail(dir: &Path, controller: &mut Command) -> anyhow::Result<()> {
    let port = fs::read_to_string(dir.join(PORT_FILE))?;
    controller.env("REMPART_SMTP_URL", format!("smtp://{MAIL_ADDRESS}:{port}?tls=none"));
    controller.env("REMPART_SMTP_FROM", "Rempart demo <cloud@demo.test>");
    Ok(())
}

/// Adds the receiver to the networks that a controller's webhooks may reach.
pub(crate) fn allow_webhooks(controller: &mut Command) {
    const SETTING: &str = "REMPART_WEBHOOK_NETWORKS";
    let own = controller.get_envs().find(|(name, _)| *name == SETTING).and_then(|(_, value)| value);
    let own = own.map(|networks| format!(",{}", networks.display())).unwrap_or_default();
    controller.env(SETTING, format!("{RECEIVER_ADDRESS}/32{own}"));
}
