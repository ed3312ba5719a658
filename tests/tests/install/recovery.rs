//! Follows "Recover from the loss of all controllers" in `docs/operating/backup.md` with the packages, and purges them.

use super::packages;
use super::servers::{Server, Site};

/// The backup target. The test copies it between the servers, in place of a share.
const TARGET: &str = "/srv/backups";

fn wait_for(server: &Server, command: &str) {
    server.run(&format!("timeout 120 sh -c 'until {command}; do sleep 1; done'"), "");
}

#[tokio::test]
#[ignore = "takes minutes: make soak PART=packages"]
async fn purge_keeps_the_cluster_and_the_kit_recovers_it_on_another_server() {
    let site = Site::new(2).await;
    let packages = packages(&site.dir().join("packages"));
    for server in &site.servers {
        for package in &packages {
            server.copy_in(package, package.file_name().expect("a name"));
        }
        server.run(&format!("apt install ./rempart*.deb && mkdir {TARGET}"), "");
    }
    let [old, new] = &site.servers[..] else { panic!("there are two") };
    let text = old.run("rempart-controller setup --public-name cloud.invalid", "");
    assert!(text.contains("Copy the recovery kit /root/rempart-recovery-kit-"), "{text}");
    assert_eq!(
        old.run("stat -c %a rempart-recovery-kit-*.toml /etc/rempart/controller.toml", ""),
        "600\n640\n"
    );
    let status = old.run("rempart status", "");
    assert!(status.contains("there is no backup target") && status.contains("recovery kit"), "{status}");
    let script = format!(
        r#"set -e
        echo 'invitations-per-tenant = 77' >>/etc/rempart/controller.toml
        systemctl restart rempart-controller
        timeout 120 sh -c 'until rempart get workspace default; do sleep 1; done'
        qemu-img create -f qcow2 disk.qcow2 1G && rempart image upload disk.qcow2 --name blank
        echo '{{kind: backup-target, metadata: {{name: main}}, spec: {{place: {TARGET}, sameDisk: true}}}}' | rempart apply -f -
        rempart cluster backup"#
    );
    old.run(&script, "");
    let kit = old.run("rempart cluster recovery-kit --to -", "");

    // A purge keeps everything, so that the packages and `setup` bring the same cluster back.
    let purged = old.run("apt purge -y 'rempart*' 2>&1", "");
    assert!(purged.contains("rm -r /etc/rempart/ca.crt /etc/rempart/controller "), "{purged}");
    old.run("apt install ./rempart*.deb && rempart-controller setup && rempart get image blank", "");
    wait_for(old, "rempart hosts | grep ready");

    new.run("cat >kit.toml", &kit);
    let empty = new.run("! rempart-controller recover --kit kit.toml 2>&1", "");
    assert!(empty.contains("check its mount"), "{empty}");
    new.run(&format!("base64 -d | tar -xC {TARGET}"), &old.run(&format!("tar -cC {TARGET} . | base64"), ""));
    let refused = new.run("! rempart-controller recover --kit kit.toml 2>&1", "");
    assert!(refused.contains("a controller still runs at 10.77.0.1:7080"), "{refused}");

    old.run("systemctl stop rempart-controller rempart-agent", "");
    new.run("rempart-controller recover --kit kit.toml", "");
    // The new server's own agent has to report first.
    wait_for(new, "rempart cluster resume --without server-1 --yes");
    new.run("rempart get image blank", "");
    let settings = new.run("cat /etc/rempart/controller.toml", "");
    assert!(
        settings.contains("invitations-per-tenant = \"77\"") && settings.contains("https://cloud.invalid")
    );
    // The image is encrypted, so its file is a raw LUKS container.
    new.run("ls /var/lib/rempart/controller/blobs/*.raw && rempart cluster backup", "");
    wait_for(new, "rempart hosts | grep \"server-2.*ready\"");
}
