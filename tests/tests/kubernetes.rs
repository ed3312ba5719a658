//! Tests the Helm chart: lints it, renders it, validates it against the Kubernetes schemas, and runs its pods as processes with the
//! chart's commands and environment. Only paths and ports are replaced by local ones.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use rempart_api::client::Client;
use rempart_api::{Kind, Urn};
use rempart_tests::{
    Daemon, Layout, SimulatedFleet, WAIT_TIMEOUT, binary, fleet_directory, require_program, until_accepted,
    until_some,
};
use serde_json::{Value, json};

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
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("rendered.yaml");
    fs::write(&file, rendered).expect("written");
    if require_program("kubernetes-validate") {
        tool("kubernetes-validate", &["--strict", "--quiet", text(&file)]).expect("it matches the schemas");
    }
}

/// The pods of the rendered StatefulSet, as processes.
struct Pods {
    dir: PathBuf,
    layout: Layout,
    spec: Value,
    path: String,
}

impl Pods {
    fn volume(&self, ordinal: usize) -> PathBuf {
        self.dir.join(format!("pod-{ordinal}"))
    }

    /// Returns the command that Kubernetes would run for container `name` of a pod.
    fn container(&self, ordinal: usize, list: &str, name: &str) -> Command {
        let all = self.spec[list].as_array().expect("containers");
        let container = all.iter().find(|one| one["name"] == name).expect(name);
        let [http, internal] = [self.layout.url(ordinal + 1), self.layout.internal_address(ordinal + 1)];
        let at = |text: &str| {
            let places = [
                ("/var/lib/rempart", self.volume(ordinal).display().to_string()),
                ("/founding", self.dir.join("founding").display().to_string()),
                ("/chart", self.dir.join("chart").display().to_string()),
                ("0.0.0.0:8080", http.trim_start_matches("http://").to_owned()),
                ("0.0.0.0:7080", internal.clone()),
                ("0.0.0.0:9464", String::new()),
            ];
            places.into_iter().fold(text.to_owned(), |text, (from, to)| text.replace(from, &to))
        };
        let arguments: Vec<String> = container["command"]
            .as_array()
            .expect("a command")
            .iter()
            .map(|word| at(word.as_str().expect("text")))
            .collect();
        let mut command = Command::new(&arguments[0]);
        command.args(&arguments[1..]).env_clear().env("PATH", &self.path);
        for variable in container["env"].as_array().expect("an environment") {
            let value = match variable["value"].as_str() {
                Some(value) => at(value),
                // metadata.name
                None => format!("rempart-{ordinal}"),
            };
            command.env(variable["name"].as_str().expect("a name"), value);
        }
        command
    }

    fn identify(&self, ordinal: usize) -> Result<(), String> {
        let output = self.container(ordinal, "initContainers", "identity").output().expect("it runs");
        if output.status.success() {
            Ok(())
        } else {
            Err(String::from_utf8_lossy(&output.stderr).into_owned())
        }
    }

    fn start(&self, ordinal: usize) -> Daemon {
        let command = self.container(ordinal, "containers", "controller");
        Daemon::spawn(&format!("pod {ordinal}"), command, &self.dir.join(format!("pod-{ordinal}.log")))
            .expect("it starts")
    }

    async fn ready(&self, ordinal: usize) {
        let probe = &self.spec["containers"][0]["readinessProbe"]["httpGet"]["path"];
        let url = format!("{}{}", self.layout.url(ordinal + 1), probe.as_str().expect("a path"));
        let http = reqwest::Client::builder().no_proxy().build().expect("a client");
        until_some(&format!("pod {ordinal} to be ready"), WAIT_TIMEOUT, || async {
            match http.get(&url).send().await {
                Ok(answer) if answer.status().is_success() => Ok(()),
                Ok(answer) => Err(answer.text().await.unwrap_or_default()),
                Err(error) => Err(error.to_string()),
            }
        })
        .await;
    }
}

fn controller(arguments: &[&str]) -> String {
    let output =
        Command::new(binary("rempart-controller").expect("built")).args(arguments).output().expect("it runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("text")
}

fn text(path: &Path) -> &str {
    path.to_str().expect("UTF-8")
}

/// Performs the pre-installation steps of helm/README.md.
fn prepare_cluster(dir: &Path, layout: &Layout) {
    let founding = dir.join("founding");
    controller(&["init", "--dir", text(&founding), "--region", "local", "--zones", "a"]);
    for id in ["2", "3"] {
        let token = controller(&[
            "token",
            "join",
            "--controller",
            id,
            "--cluster-dir",
            text(&founding),
            "--peers",
            &layout.peers(),
        ]);
        let index = id.parse::<usize>().expect("a number") - 1;
        fs::write(founding.join(format!("token-{index}")), token).expect("written");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pods_bootstrap_roll_and_replace_a_lost_volume() {
    if !require_program("helm") {
        return;
    }
    let (temporary, memory) = (tempfile::tempdir().expect("a directory"), fleet_directory());
    let dir = temporary.path().join("k");
    let layout = Layout::new(&dir, 3).expect("ports");
    let addresses: Vec<String> = (1..=3).map(|id| layout.internal_address(id)).collect();
    let set = format!("addresses={{{}}}", addresses.join(","));
    // As in a file of values, where Helm takes every number for a float.
    let settings = r#"settings={"blob-grace-seconds": 2592000, "operators": ["olga", "operator"]}"#;
    let rendered = tool("helm", &["template", "rempart", CHART, "--set", &set, "--set-json", settings]);
    let rendered = documents(&rendered.expect("it renders"));
    let by_kind: BTreeMap<&str, &Value> =
        rendered.iter().map(|one| (one["kind"].as_str().unwrap_or_default(), one)).collect();
    fs::create_dir_all(dir.join("chart")).expect("a directory");
    for (name, content) in by_kind["ConfigMap"]["data"].as_object().expect("files") {
        fs::write(dir.join("chart").join(name), content.as_str().expect("text")).expect("written");
    }
    let programs = binary("rempart-controller").expect("built");
    let programs = programs.parent().expect("a directory").display().to_string();
    let pods = Pods {
        dir: dir.clone(),
        layout,
        spec: by_kind["StatefulSet"]["spec"]["template"]["spec"].clone(),
        path: format!("{programs}:{}", std::env::var("PATH").unwrap_or_default()),
    };
    prepare_cluster(&dir, &pods.layout);
    for ordinal in 0..3 {
        fs::create_dir_all(pods.volume(ordinal)).expect("a volume");
    }

    // Controllers join while the first one waits for them.
    pods.identify(0).expect("it is given");
    let mut running = vec![pods.start(0)];
    for ordinal in [1, 2] {
        pods.identify(ordinal).expect("it joins");
        running.push(pods.start(ordinal));
    }
    for ordinal in 0..3 {
        pods.ready(ordinal).await;
    }
    fs::remove_dir_all(dir.join("founding")).expect("the bootstrap directory is removed");

    // The lab's helpers look for the keys here.
    std::os::unix::fs::symlink(pods.volume(0).join("identity"), pods.layout.cluster_dir()).expect("a link");
    let token = pods.layout.token("operator").expect("a token");
    let client = |ordinal: usize| {
        Client::new(&pods.layout.url(ordinal + 1), &token).expect("a client").patient(WAIT_TIMEOUT)
    };
    // External agents join through the addresses in their token.
    let dialled = addresses.join(",");
    let fleet = SimulatedFleet::start(memory.path(), &pods.layout, 0..1, &dialled, &[]);
    let mut fleet = fleet.await.expect("a host");

    // A rolling update: from the last pod to the first, each ready before the next one goes.
    let tenant = |number: usize| Urn::global(Kind::Tenant, &format!("t{number}"));
    for ordinal in (0..3).rev() {
        let status = running.remove(ordinal).terminate().expect("it ends");
        assert_eq!(status.code(), Some(0), "in good order");
        let other = client((ordinal + 1) % 3);
        other
            .put(&tenant(ordinal), &json!({ "spec": { "owners": ["alice"] } }))
            .await
            .expect("two of three go on");
        pods.identify(ordinal).expect("it has one");
        running.insert(ordinal, pods.start(ordinal));
        pods.ready(ordinal).await;
        client(ordinal).get(&tenant(ordinal)).await.expect("it has caught up");
    }

    // The volume of the second pod is lost.
    running.remove(1).kill();
    rempart_tests::database::wipe(&pods.volume(1)).await;
    fs::create_dir_all(pods.volume(1)).expect("a new one");
    let why = pods.identify(1).expect_err("the pod has no identity");
    assert!(why.contains("rempart cluster replace"), "{why}");
    let operator = client(0);
    until_accepted("the removal", || operator.remove_replica(2)).await;
    let ids = async || match client(0).replicas().await {
        Ok(list) => list.items.iter().map(|one| one.id).collect::<Vec<_>>(),
        Err(_) => Vec::new(),
    };
    until_some("controller 2 to be removed", WAIT_TIMEOUT, || async {
        let ids = ids().await;
        if ids == [1, 3] { Ok(()) } else { Err(format!("{ids:?}")) }
    })
    .await;
    let token = pods.layout.join_token(&["--controller", "4"]).expect("a token");
    fs::create_dir(dir.join("founding")).expect("a directory");
    fs::write(dir.join("founding/token-1"), token).expect("written");
    pods.identify(1).expect("it joins");
    running.insert(1, pods.start(1));
    client(0).join_replica(4, &addresses[1]).await.expect("accepted");
    pods.ready(1).await;
    assert_eq!(ids().await, [1, 3, 4]);
    client(1).get(&tenant(0)).await.expect("the new controller has the cluster's data");
    assert_eq!(
        fleet.sessions().await.expect("it runs").values().sum::<usize>(),
        1,
        "the host is in touch still"
    );
    fleet.stop().expect("it ends");
}
