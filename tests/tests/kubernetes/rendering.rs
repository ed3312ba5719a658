//! Lints and renders the Helm charts, and validates them against the Kubernetes schemas.

use std::fs;
use std::process::{Command, Output};

use rempart_tests::require_program;
use serde_json::Value;

const CHART: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../helm");

/// Runs a program, and returns its standard output, or all its output if it fails.
fn tool(program: &str, arguments: &[&str]) -> Result<String, String> {
    let Output { status, stdout, stderr } = Command::new(program).args(arguments).output().expect(program);
    let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
    if status.success() { Ok(text(stdout)) } else { Err(text(stdout) + &text(stderr)) }
}

fn documents(rendered: &str) -> Vec<Value> {
    let parts = rendered.split("\n---\n").filter(|part| part.contains("\nkind:"));
    parts.map(|part| serde_saphyr::from_str(part).unwrap_or_else(|error| panic!("{error}: {part}"))).collect()
}

#[test]
fn chart_renders_valid_manifests() {
    if !require_program("helm") {
        return;
    }
    tool("helm", &["lint", "--strict", CHART]).expect("it is good");
    let render = |more: &[&str]| tool("helm", &[&["template", "rempart", CHART], more].concat());
    let addresses = "addresses={c1.example:7080,c2.example:7080,c3.example:7080}";
    let rendered = render(&["--set", addresses, "--set", "tlsSecret=tls"]).expect("it renders");
    assert_eq!(documents(&rendered).iter().filter(|one| one["kind"] == "Service").count(), 5);
    // Kubernetes refuses `externalTrafficPolicy` on a service that is not exposed externally.
    let cluster_ip = render(&["--set", addresses, "--set", "internal.type=ClusterIP"]).expect("it renders");
    assert!(!cluster_ip.contains("externalTrafficPolicy"), "{cluster_ip}");
    for (invalid, expected) in [
        ("addresses={c1:7080}", "addresses"),
        ("addresses={a b:7080,c:1,d:1}", "addresses"),
        ("replicas=5", "replicas"),
        ("settings.peers=x", "settings"),
    ] {
        let why = render(&["--set", invalid]).expect_err(invalid);
        assert!(why.contains(expected), "{invalid}: {why}");
    }
    validate(&rendered);
}

#[test]
fn csi_chart_names_missing_values_and_renders_valid_manifests() {
    if !require_program("helm") {
        return;
    }
    let chart = format!("{CHART}/csi");
    let required = [
        "rempart.server=https://cloud.example",
        "rempart.serviceAccount=acme/csi",
        "rempart.privateKeyId=2027",
        "rempart.workspace=shop",
        "rempart.cluster=shop",
        "sidecars.repository=registry.example/sig-storage",
    ];
    let render = |values: &[&str]| {
        tool("helm", &["template", "csi", &chart, "--kube-version", "1.34", "--set", &values.join(",")])
    };
    for omitted in required {
        let why = render(&required.into_iter().filter(|value| *value != omitted).collect::<Vec<_>>())
            .expect_err(omitted);
        assert!(why.contains(&format!("Set {}", omitted.split('=').next().unwrap_or_default())), "{why}");
    }
    let classes = ["storageClasses.rempart=null", "storageClasses.fast.sku=le5k"];
    let rendered = render(&[&required[..], &classes].concat()).expect("it renders");
    let classes = documents(&rendered).into_iter().filter(|one| one["kind"] == "StorageClass");
    assert_eq!(classes.map(|class| class["parameters"]["sku"].clone()).collect::<Vec<_>>(), ["le5k"]);
    validate(&rendered);
}

#[test]
fn cloud_controller_chart_renders_valid_manifests() {
    if require_program("helm") {
        let values = "rempart.server=https://cloud.example,rempart.serviceAccount=acme/cloud,rempart.privateKeyId=first,\
                      rempart.workspace=shop,rempart.cluster=shop,kubernetes.host=10.0.0.2";
        let chart = format!("{CHART}/cloud-controller");
        validate(
            &tool("helm", &["template", "cloud", &chart, "--kube-version", "1.34", "--set", values])
                .expect("it renders"),
        );
    }
}

fn validate(rendered: &str) {
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("rendered.yaml");
    fs::write(&file, rendered).expect("written");
    if require_program("kubernetes-validate") {
        tool("kubernetes-validate", &["--strict", "--quiet", &file.display().to_string()])
            .expect("it matches the schemas");
    }
}
