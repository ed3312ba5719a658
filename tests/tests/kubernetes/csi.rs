//! Tests the CSI driver against real controllers, hosts and guests. It always has the service account and the role of its guide.

mod calls;
mod disks;
mod driver;
mod failures;
mod pods;
mod random;
mod sanity;

use std::path::Path;
use std::process::Command;

use rempart_api::{Kind, Urn};
use rempart_tests::{Daemon, Layout, WAIT_TIMEOUT, binary, instance, run, until};
use serde_json::json;

use super::commands;
use super::tenant::{in_workspace, owner_shell};
use crate::traffic::fixture::Fixture;

const GUIDE: &str = include_str!("../../../docs/using/kubernetes-volumes.md");

/// Returns a block of the guide's section "Install", for the workspace `w` of the fixtures.
fn install_step(number: usize) -> String {
    in_workspace(commands(GUIDE, "Install")[number - 1])
}

/// Creates the service account, and leaves its key in `dir`.
fn create_account(layout: &Layout, dir: &Path) {
    run(&mut owner_shell(layout, dir, &install_step(2))).expect("the guide's commands work");
}

/// Starts the controller service of a cluster, on the socket `dir/CLUSTER.sock`.
async fn start_controller_service(server: &str, dir: &Path, workspace: &str, cluster: &str) -> Daemon {
    let socket = dir.join(format!("{cluster}.sock"));
    let mut command = Command::new(binary("rempart-kubernetes").expect("it is built"));
    command
        .arg("csi-controller")
        .arg("--socket")
        .arg(&socket)
        .arg("--private-key-file")
        .arg(dir.join("key.pem"));
    command.args(["--server", server, "--service-account", "acme/shop-csi", "--private-key-id", "first"]);
    command.args(["--workspace", workspace, "--cluster", cluster]);
    let daemon =
        Daemon::spawn("the CSI controller", command, &socket.with_extension("log")).expect("it starts");
    until("the driver to listen", WAIT_TIMEOUT, || std::os::unix::net::UnixStream::connect(&socket).is_ok())
        .await;
    daemon
}

/// Lets a node share a host with the others, which the fixture starts apart.
async fn leave_anti_affinity_group(fixture: &Fixture, node: &str) {
    let mut body = fixture.alice.get(&instance(node)).await.expect("it exists").to_body();
    body["spec"]["antiAffinityGroup"] = "".into();
    fixture.alice.put(&instance(node), &body).await.expect("accepted");
}

/// A Debian guest that root can log in to from the external network.
struct Node {
    name: &'static str,
    public_address: String,
}

/// Uploads an image, and starts guests from it on different hosts.
async fn start_nodes<const N: usize>(fixture: &Fixture, image: &Path, names: [&'static str; N]) -> [Node; N] {
    fixture.create_network("default").await;
    let rules = json!({ "rules": [{ "direction": "ingress" }, { "direction": "egress" }] });
    fixture.put(&fixture.in_workspace(Kind::SecurityGroup, "open"), rules).await;
    let size = json!({ "spec": { "vCPU": 1, "ram": 2 } });
    fixture.operator.put(&Urn::in_tenant(Kind::InstanceSku, "public", "node"), &size).await.expect("a SKU");
    let script = format!(
        "ssh-keygen -q -t ed25519 -N '' -f id; rempart image upload {} --name node --boot bios",
        image.display()
    );
    run(&mut owner_shell(&fixture.cluster.layout, fixture.dir.path(), &script)).expect("an image");
    let key = std::fs::read_to_string(fixture.dir.path().join("id.pub")).expect("the key");
    let mut nodes = Vec::new();
    for name in names {
        let public_address = fixture.create_public_ip(name).await;
        fixture.nic(name, json!({ "publicIpRefs": [format!("public-ips/{name}")] })).await;
        let disk = json!({ "sizeGB": 5, "skuRef": "skus/le500", "sourceImageRef": "images/node" });
        fixture.put(&rempart_tests::volume(name), disk).await;
        let spec = json!({
            "skuRef": "skus/node", "primaryNicRef": format!("nics/{name}"),
            "sshKeys": [key.trim()], "userData": "#cloud-config\ndisable_root: false\n",
        });
        fixture.start(name, spec).await;
        nodes.push(Node { name, public_address });
    }
    for node in &nodes {
        let is_up = || {
            node.ssh(fixture, &[], "test -e /var/lib/cloud/instance/boot-finished")
                .output()
                .is_ok_and(|output| output.status.success())
        };
        until(&format!("{} to boot", node.name), super::cluster::TIMEOUT, is_up).await;
    }
    nodes.try_into().unwrap_or_else(|_| unreachable!("there is one for each name"))
}

impl Node {
    fn ssh(&self, fixture: &Fixture, options: &[&str], script: &str) -> Command {
        let mut ssh = Command::new("nsenter");
        ssh.arg(format!("--net={}", fixture.external.namespace().display())).current_dir(fixture.dir.path());
        ssh.args([
            "ssh",
            "-F",
            "none",
            "-i",
            "id",
            "-oBatchMode=yes",
            "-oConnectTimeout=60",
            "-oLogLevel=error",
        ]);
        ssh.args([
            "-oStrictHostKeyChecking=no",
            "-oUserKnownHostsFile=/dev/null",
            "-oKexAlgorithms=curve25519-sha256",
        ]);
        ssh.args(options).arg(format!("root@{}", self.public_address)).arg(script);
        ssh
    }
}
