//! Follows `docs/using/kubernetes.md` with `terraform/examples/kubernetes`. Both nodes are Rempart guests, and the user's workstation
//! is on their external network.

use std::fs;
use std::process::{Command, Stdio};

use rempart_api::{Kind, Urn};
use rempart_tests::{ROUTER, built_image, repository, require_program, run};
use serde_json::json;

use super::commands;
use super::tenant::{build_drivers_image, expose_api, owner_shell, with_server};
use crate::terraform::driver::TerraformCli;
use crate::traffic::fixture::Fixture;

const GUIDE: &str = include_str!("../../../docs/using/kubernetes.md");

/// Runs after the guide's last step. The data outlives its pod, and Terraform leaves the attached volume alone.
const CHECKS: &str = r#"
    address=$(kubectl get service hello -o jsonpath='{..ingress[0].ip}')
    kubectl delete pod -l app=hello
    until [[ $(curl -s -m 10 http://$address | grep -c 'Hello from') == 2 ]]; do sleep 2; done
    test "$(kubectl get nodes -o jsonpath='{.items[*].spec.providerID}')" = 'rempart://acme/shop/control rempart://acme/shop/worker-1'
    pod=$(kubectl get pod -l app=hello -o jsonpath='{.items[0].status.podIP}')
    rempart -w shop ssh control -- busybox wget -qO- http://$pod:8080 | grep Hello
    terraform plan -detailed-exitcode
"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes minutes: make soak PART=kubernetes-guide"]
async fn guide_leads_to_a_pod_with_a_volume_and_a_public_address() {
    if ["kubeadm", "csi-provisioner", "terraform"].into_iter().any(|program| !require_program(program)) {
        return;
    }
    build_drivers_image();
    built_image("csi-sidecars").expect("the sidecars' images");
    let image = built_image("kubernetes-guest").expect("the nodes' image");
    let fixture = Fixture::open().await;
    let (server, home) = (expose_api(&fixture), fixture.dir.path().join("home"));
    TerraformCli::with_configuration(&home, "", &[]);

    // An emulated control plane would lose its leases, and the image's DNS server is too old for kubeadm's configuration.
    let without_election = json!({ "extraArgs": [{ "name": "leader-elect", "value": "false" }] });
    let settings = json!({
        "workers": 1, "admin_networks": [format!("{ROUTER}/32")],
        "cluster_configuration": {
            "imageRepository": "images.invalid", "etcd": { "local": { "imageTag": "v1.34.3" } }, "dns": { "disabled": true },
            "controllerManager": without_election, "scheduler": without_election,
        },
    });
    fs::write(home.join("settings.json"), settings.to_string()).expect("written");
    let prepare = format!(
        "mkdir .ssh terraform; ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519; mv terraform.rc .terraformrc
         cp -r {root}/terraform/examples terraform; ln -s {root}/helm helm
         mv settings.json terraform/examples/kubernetes/test.auto.tfvars.json
         sed -i 's|busybox:.*|images.invalid/pause:3.10.1|' terraform/examples/kubernetes/hello.yaml
         rempart image upload {image} --name debian-13 --boot bios",
        root = repository().display(),
        image = image.display()
    );
    let layout = &fixture.cluster.layout;
    run(&mut owner_shell(layout, &home, &prepare)).expect("a workstation and an image");

    // One replica of each driver is enough work for emulated nodes.
    let script = [
        commands(GUIDE, "Create the cluster").concat(),
        CHECKS.to_owned(),
        commands(GUIDE, "Delete the cluster").concat(),
    ]
    .concat();
    let script = with_server(&script, &server)
        .replace("ssh control --", "ssh control -i ~/.ssh/id_ed25519 --")
        .replace("cloud-controller -f -", "cloud-controller --set replicas=1 -f -")
        .replace("csi -f -", "csi --set controller.replicas=1 -f -");
    let shell = owner_shell(layout, &home, "");
    let mut user = Command::new("timeout");
    user.args(["50m", "nsenter"]).arg(format!("--net={}", fixture.external.namespace().display()));
    user.args(["bash", "-euxo", "pipefail", "-c", &format!("PS4='+ \\t '{script}")])
        .current_dir(&home)
        .env_clear();
    user.envs(shell.get_envs().filter_map(|(name, value)| Some((name, value?))));
    user.envs([
        ("TF_CLI_ARGS_apply", "-auto-approve"),
        ("TF_CLI_ARGS_destroy", "-auto-approve"),
        ("TF_CLI_ARGS", "-no-color"),
        ("CHECKPOINT_DISABLE", "1"),
    ]);
    let status = user.stdin(Stdio::null()).stdout(std::io::stderr()).status().expect("bash runs");
    assert!(status.success(), "the guide's commands failed: {status}");
    let workspace = fixture.alice.get(&Urn::in_tenant(Kind::Workspace, "acme", "shop")).await;
    assert_eq!(workspace.expect_err("nothing is left").status(), Some(404));
}
