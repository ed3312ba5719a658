//! A kubeadm cluster whose nodes run in namespaces (`scripts/kubernetes-node`), with real kubelets, containers and services.
//!
//! The nodes are on the bridge `lan` of a network namespace, which also routes between their pods.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use rempart_tests::{Daemon, built_image, cached_image, repository, until, until_some};
use serde_json::{Value, json};

/// The time for anything that Kubernetes does, on a busy server. A kubelet restarts a failed container after up to five minutes.
pub(super) const TIMEOUT: Duration = Duration::from_secs(420);

/// The bootstrap token in `kubeadm.yaml`.
pub(super) const JOIN_TOKEN: &str = "abcdef.0123456789abcdef";

/// The configuration of the cluster's DNS server. Its version is older than kubeadm's configuration requires.
const COREFILE: &str =
    ".:53 {\n health\n ready\n hosts {\n HOSTS\n fallthrough\n }\n kubernetes cluster.local\n}\n";

/// The network of the nodes.
pub(super) struct Lan {
    /// The network namespace with the bridge.
    pub(super) namespace: PathBuf,
    /// The first three bytes of its addresses. The router has the address 1, and node N has 200 + N.
    pub(super) prefix: &'static str,
}

/// A cluster. Dropping it ends all its processes.
pub(super) struct Kubernetes {
    /// The nodes from `node-1`, which runs the control plane; `None` while one is off.
    nodes: Vec<Option<Daemon>>,
    lan: Lan,
    dir: tempfile::TempDir,
}

/// Returns the path of an archive that `images/build` has built.
pub(super) fn cached_archive(name: &str) -> PathBuf {
    cached_image(name).with_extension("tar")
}

impl Kubernetes {
    /// Builds the nodes' image, which needs the package mirror.
    pub(super) fn prepare() {
        built_image("kubernetes-node").expect("the image of the nodes");
    }

    /// Starts a cluster. Its pods resolve the names in `hosts`, which has the format of /etc/hosts.
    pub(super) async fn start(lan: Lan, nodes: usize, hosts: &str) -> Kubernetes {
        let dir = tempfile::tempdir().expect("a directory");
        let mut cluster = Kubernetes { nodes: (0..nodes).map(|_| None).collect(), lan, dir };
        fs::write(cluster.dir().join("kubeadm.yaml"), include_str!("kubeadm.yaml")).expect("written");
        let image = cached_archive("kubernetes-node");
        cluster.run(&format!(
            "mkdir root; tar -xf {} -C root; sysctl -qw net.ipv4.ip_forward=1",
            image.display()
        ));
        for node in 1..=nodes {
            cluster.power_on(node).await;
            cluster.add_pod_network(node);
        }
        cluster.on_node(1, "kubeadm init --config /shared/kubeadm.yaml");
        let corefile = json!({ "data": { "Corefile": COREFILE.replace("HOSTS", hosts) } });
        cluster.run(&format!("kubectl -n kube-system patch configmap coredns --patch '{corefile}'"));
        cluster.run("kubectl -n kube-system rollout restart deployment coredns");
        // These nodes refuse privileged containers, which could write to the server's sysfs.
        let confined = json!({ "privileged": false, "capabilities": { "add": ["NET_ADMIN"] } });
        let proxy = json!([{ "op": "add", "path": "/spec/template/spec/containers/0/securityContext", "value": confined }]);
        cluster
            .run(&format!("kubectl -n kube-system patch daemonset kube-proxy --type json --patch '{proxy}'"));
        for node in 2..=nodes {
            let join = format!("kubeadm join {}:6443 --token {JOIN_TOKEN}", cluster.address(1));
            cluster.on_node(
                node,
                &format!("{join} --discovery-token-unsafe-skip-ca-verification --skip-phases preflight"),
            );
        }
        for node in 1..=nodes {
            cluster.until_succeeds(&format!("kubectl wait --for condition=Ready node/node-{node}")).await;
        }
        cluster
            .until_succeeds("kubectl -n kube-system rollout status --watch deployment coredns --timeout 20s")
            .await;
        cluster.until_succeeds("kubectl get serviceaccount default").await;
        cluster
    }

    /// Returns the working directory of commands, which nodes see as `/shared`.
    pub(super) fn dir(&self) -> &Path {
        self.dir.path()
    }

    pub(super) fn address(&self, node: usize) -> String {
        format!("{}.{}", self.lan.prefix, 200 + node)
    }

    /// Starts a node, with the files that it had.
    pub(super) async fn power_on(&mut self, node: usize) {
        let dir = self.dir().join(format!("node-{node}"));
        let _ = fs::remove_file(dir.join("pid"));
        let mut command = Command::new("setpriv");
        command
            .args(["--pdeathsig", "KILL", "nsenter"])
            .arg(format!("--net={}", self.lan.namespace.display()));
        command
            .arg(repository().join("scripts/kubernetes-node"))
            .arg("run")
            .arg(&dir)
            .arg(self.dir().join("root"));
        command.arg(format!("{}/24", self.address(node))).arg(format!("{}.1", self.lan.prefix));
        let daemon = Daemon::spawn(&format!("node-{node}"), command, &dir.with_extension("log"));
        self.nodes[node - 1] = Some(daemon.expect("the node starts"));
        until(&format!("node-{node} to start"), TIMEOUT, || dir.join("pid").exists()).await;
    }

    /// Kills all processes of a node at once.
    pub(super) fn power_off(&mut self, node: usize) {
        let init = fs::read_to_string(self.dir().join(format!("node-{node}/pid")));
        drop(self.nodes[node - 1].take());
        // The first process of a PID namespace is the last to end.
        if let Ok(init) = init {
            let _ =
                Command::new("tail").args(["-s", "0.1", "-f", "/dev/null", "--pid", init.trim()]).status();
        }
    }

    fn add_pod_network(&self, node: usize) {
        let subnet = format!("10.244.{node}.0/24");
        let network = json!({ "cniVersion": "1.0.0", "name": "pods", "plugins": [{
            "type": "bridge", "isDefaultGateway": true, "hairpinMode": true, "ipam": { "type": "host-local", "subnet": subnet },
        }] });
        self.on_node(
            node,
            &format!("mkdir -p /etc/cni/net.d; echo '{network}' >/etc/cni/net.d/pods.conflist"),
        );
        self.run(&format!("ip route add {subnet} via {}", self.address(node)));
    }

    /// Gives all nodes the images of an archive, as a registry would, with `repository` before their bare names.
    pub(super) fn import(&self, archive: &Path, repository: &str) {
        self.run(&format!("cp {} import.tar", archive.display()));
        let names = self.run("tar -xOf import.tar manifest.json | jq -r '.[].RepoTags[]'");
        for node in 1..=self.nodes.len() {
            self.on_node(node, "ctr -n k8s.io images import /shared/import.tar");
            // A name without a repository gets a default one.
            for name in names.lines().filter(|name| !name.contains('/')) {
                let imported = format!("$(ctr -n k8s.io images list -q | grep -F /library/{name})");
                self.on_node(
                    node,
                    &format!("ctr -n k8s.io images tag --force {imported} {repository}/{name}"),
                );
            }
        }
        self.run("rm import.tar");
    }

    /// Returns a shell in the nodes' network, for the cluster's administrator.
    fn shell(&self, script: &str) -> Command {
        let programs = rempart_tests::binary("rempart").expect("it is built").with_file_name("");
        let mut shell = Command::new("nsenter");
        shell
            .arg(format!("--net={}", self.lan.namespace.display()))
            .args(["bash", "-euo", "pipefail", "-c", script]);
        shell.current_dir(self.dir()).env_clear().env("HOME", self.dir()).env("REPOSITORY", repository());
        shell.env("PATH", format!("{}:{}", programs.display(), std::env::var("PATH").unwrap_or_default()));
        shell.env("KUBECONFIG", self.dir().join("node-1/etc/kubernetes/admin.conf"));
        shell
    }

    /// Starts a program that acts as the administrator.
    pub(super) fn spawn(&self, name: &str, command: &str) -> Daemon {
        Daemon::spawn(name, self.shell(&format!("exec {command}")), &self.dir().join(format!("{name}.log")))
            .expect("it starts")
    }

    /// Runs a script as the administrator. Returns its output, or its errors if it fails.
    pub(super) fn try_run(&self, script: &str) -> Result<String, String> {
        let output = self.shell(script).output();
        let output = output.expect("bash runs");
        let text = String::from_utf8_lossy(&output.stdout).trim().to_owned();
        if output.status.success() { Ok(text) } else { Err(text + &String::from_utf8_lossy(&output.stderr)) }
    }

    pub(super) fn run(&self, script: &str) -> String {
        eprintln!("{} $ {script}", self.try_run("date +%T").unwrap_or_default());
        self.try_run(script).unwrap_or_else(|errors| panic!("{script}\n{errors}"))
    }

    pub(super) fn on_node(&self, node: usize, script: &str) -> String {
        let quoted = script.replace('\'', r"'\''");
        self.run(&format!("$REPOSITORY/scripts/kubernetes-node exec node-{node} sh -ec '{quoted}'"))
    }

    /// Repeats a script until it succeeds, and returns its output.
    pub(super) async fn until_succeeds(&self, script: &str) -> String {
        eprintln!("until $ {script}");
        until_some(script, TIMEOUT, || async { self.try_run(script) }).await
    }

    pub(super) fn apply(&self, object: &Value) {
        self.run(&format!("kubectl apply -f - <<'END'\n{object}\nEND"));
    }

    /// Returns the output of `kubectl get`.
    pub(super) fn get(&self, arguments: &str) -> Value {
        let text = self.try_run(&format!("kubectl get -o json {arguments}")).expect("it exists");
        serde_json::from_str(&text).expect("JSON")
    }
}

impl Drop for Kubernetes {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let report = "kubectl --request-timeout 20s get -A nodes,pods,pvc -o wide; kubectl events --types Warning | tail -n 25
                for pod in $(kubectl get pods -o name); do kubectl logs --all-containers --prefix --tail 25 $pod || true; done
                kubectl -n kube-system logs -l 'app.kubernetes.io/name in (rempart-csi, rempart-cloud-controller)' --all-containers --prefix --tail 15";
            eprintln!("{}", self.try_run(report).unwrap_or_else(|errors| errors));
        }
        (1..=self.nodes.len()).for_each(|node| self.power_off(node));
    }
}
