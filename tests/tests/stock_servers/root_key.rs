//! Checks that the packaged controller, inside its sandbox, wraps the root key with its server's TPM.

use super::servers::{NETWORK, StockServers};

/// Makes the first server the controller of a cluster of its own.
pub(super) async fn check(servers: &StockServers) {
    for name in ["rempart-controller", "rempart"] {
        let package = servers.run(&format!("ls packages/{name}_*.deb"));
        servers.upload(1, &servers.path(&package), &format!("{name}.deb"));
    }
    servers.on(2, "systemctl stop rempart-agent");
    servers.on(1, "systemctl disable --now rempart-agent; dpkg -i rempart-controller.deb rempart.deb");
    let output = servers.on(1, &format!("rempart-controller setup --no-guests --address {NETWORK}.1"));
    assert!(output.contains("in clear text") && output.contains("once you have fetched"), "{output}");
    servers.on(1, "! ls /root/rempart-recovery-kit-* && rempart cluster recovery-kit --to /run/kit.toml");
    servers.wait_on(1, "rempart-controller root-key status | grep 'sealed by'").await;
    servers.log_progress("the controller is set up");
    let is_not_stored = r#"key=$(rempart-controller root-key export); ! grep -rqF -e "$key" /etc /root /var/lib/rempart /var/log"#;
    servers.on(1, is_not_stored);

    // The TPM is cleared, so the service waits, but does not hold up whoever restarts it.
    let status = servers.on(
        1,
        "tpm2_clear; systemctl restart rempart-controller; systemctl show -P StatusText rempart-controller",
    );
    assert!(status.contains("cleared or replaced"), "{status}");
    servers.on(1, "rempart-controller root-key wrap --kit /run/kit.toml");
    servers.wait_on(1, "rempart hosts").await;
    servers.log_progress("the key is rewrapped");

    let boot = servers.on(1, "cat /proc/sys/kernel/random/boot_id");
    servers.on(1, "sync; systemd-run --quiet --on-active=1 sh -c 'echo b >/proc/sysrq-trigger'");
    servers.wait_on(1, &format!("! grep -q {boot} /proc/sys/kernel/random/boot_id && rempart hosts")).await;
}
