//! The parts of a tenant's cluster that the tests of both drivers need.

use std::path::Path;
use std::process::Command;

use rempart_tests::{Layout, ROUTER, binary, repository, run};

use super::cluster::{Kubernetes, Lan};
use crate::traffic::fixture::Fixture;

/// Adapts the commands of a guide to the workspace `w` of the fixtures.
pub(super) fn in_workspace(commands: &str) -> String {
    commands.replace("[shop]", "[w]").replace("workspace=shop", "workspace=w")
}

/// Returns a shell in `dir` in which `rempart` acts as the owner of the tenant, in the workspace `w`.
pub(super) fn owner_shell(layout: &Layout, dir: &Path, script: &str) -> Command {
    let programs = binary("rempart").expect("it is built").with_file_name("");
    let mut shell = Command::new("bash");
    shell.args(["-euo", "pipefail", "-c", script]).current_dir(dir).env_clear().env("HOME", dir);
    shell.env("PATH", format!("{}:{}", programs.display(), std::env::var("PATH").unwrap_or_default()));
    shell.env("REMPART_SERVER", layout.url(1)).env("REMPART_TOKEN", layout.token("alice").expect("a token"));
    shell.env("REMPART_TENANT", "acme").env("REMPART_WORKSPACE", "w");
    shell
}

/// Builds the images of the control plane and of the drivers.
pub(super) fn build_drivers_image() {
    Kubernetes::prepare();
    let mut build = Command::new(repository().join("images/build"));
    build
        .arg("kubernetes-drivers")
        .env("REMPART_KUBERNETES", binary("rempart-kubernetes").expect("it is built"));
    run(&mut build).expect("the drivers' image");
}

/// Returns a URL at which guests, and pods on their external network, reach Rempart's API.
pub(super) fn expose_api(fixture: &Fixture) -> String {
    let port = fixture.cluster.layout.ports[0].0;
    fixture.external.forward_port(port).expect("forwarded");
    let script = format!(
        "sysctl -qw net.ipv4.conf.lan.route_localnet=1 net.ipv4.conf.all.send_redirects=0 net.ipv4.conf.lan.send_redirects=0
         nft 'table ip site {{
             chain in {{ type nat hook prerouting priority dstnat; ip daddr {ROUTER} tcp dport {port} dnat to 127.0.0.1; }}
             chain out {{ type nat hook postrouting priority srcnat; ct status dnat masquerade; }}
         }}'"
    );
    let network = format!("--net={}", fixture.external.namespace().display());
    run(Command::new("nsenter").args([&network, "sh", "-ec", &script])).expect("a route to the API");
    format!("http://{ROUTER}:{port}")
}

/// Returns commands from the manual that install a chart, with `server` as the API. That has no certificate here.
pub(super) fn with_server(commands: &str, server: &str) -> String {
    commands
        .replace(
            "rempart.server=https://cloud.example",
            &format!("rempart.server={server} --set rempart.allowPlainHttp=true"),
        )
        .replace("https://cloud.example", server)
}

/// Starts a control plane on the guests' external network. Returns it with the URL of Rempart's API.
pub(super) async fn start_cluster(fixture: &Fixture) -> (Kubernetes, String) {
    let lan = Lan { namespace: fixture.external.namespace().to_owned(), prefix: "203.0.113" };
    let cluster = Kubernetes::start(lan, 1, "").await;
    cluster.run("ln -s $REPOSITORY/helm helm");
    (cluster, expose_api(fixture))
}
