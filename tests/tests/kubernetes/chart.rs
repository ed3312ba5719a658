//! Runs the controllers' chart on a real cluster, with the commands of `helm/README.md`.
//!
//! The test stands in for two parts that a site provides: it creates local volumes, and routes the addresses of `LoadBalancer`
//! services to nodes.

use std::fs;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use rempart_api::client::Client;
use rempart_api::{Kind, Urn};
use rempart_tests::{
    Agent, Daemon, Hypervisor, LAST_RELEASE, binary, cached_image, console, has_own_network_and_mounts_after,
    released_programs, repository, require_program, run, tiny_image, until,
};
use serde_json::json;
use tokio::task::JoinHandle;

use super::cluster::{Kubernetes, Lan, TIMEOUT, cached_archive};
use super::commands;

const GUIDE: &str = include_str!("../../../helm/README.md");
const HOSTS: &str = "10.78.0.1 c1.cloud.example\n10.78.0.2 c2.cloud.example\n10.78.0.3 c3.cloud.example\n10.78.0.9 cloud.example\n";
const ROLLOUT: &str = "kubectl rollout status statefulset/rempart --timeout 420s";

/// Builds the image of a controller, and keeps it as the archive `name`.
fn build_image(controller: &std::path::Path, name: &str) {
    let mut build = Command::new(repository().join("images/build"));
    run(build.arg("controller").env("REMPART_CONTROLLER", controller)).expect("the image is built");
    let _ = fs::remove_file(cached_archive(name));
    fs::hard_link(cached_archive("controller"), cached_archive(name)).expect("linked");
}

fn prepare() {
    Kubernetes::prepare();
    tiny_image().expect("the image tiny");
    build_image(&binary("rempart-controller").expect("it is built"), "controller-current");
}

/// Starts three nodes with a volume each, the current image, and a certificate for the REST API.
async fn site() -> Kubernetes {
    let network = "ip link set lo up; ip link add lan up type bridge; ip address add 10.77.0.1/24 dev lan";
    run(Command::new("sh").args(["-ec", network])).expect("a network");
    let lan = Lan { namespace: "/proc/self/ns/net".into(), prefix: "10.77.0" };
    let cluster = Kubernetes::start(lan, 3, HOSTS).await;
    fs::write(cluster.dir().join("hosts"), format!("127.0.0.1 localhost\n{HOSTS}")).expect("written");
    cluster.run("mount --bind hosts /etc/hosts; ln -s $REPOSITORY/helm helm");
    cluster.run(
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout api.key -out api.crt \
         -subj /CN=cloud.example -addext subjectAltName=DNS:cloud.example",
    );
    cluster.run("kubectl label namespace default pod-security.kubernetes.io/enforce=restricted");
    cluster.import(&cached_archive("controller-current"), "registry.example");
    cluster.apply(&json!({
        "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass",
        "metadata": { "name": "local", "annotations": { "storageclass.kubernetes.io/is-default-class": "true" } },
        "provisioner": "kubernetes.io/no-provisioner", "volumeBindingMode": "WaitForFirstConsumer",
    }));
    (1..=3).for_each(|node| add_volume(&cluster, node, &format!("disk-{node}")));
    cluster
}

fn add_volume(cluster: &Kubernetes, node: usize, name: &str) {
    cluster.on_node(node, &format!("mkdir /var/{name}"));
    let on_node =
        json!({ "key": "kubernetes.io/hostname", "operator": "In", "values": [format!("node-{node}")] });
    cluster.apply(&json!({
        "apiVersion": "v1", "kind": "PersistentVolume", "metadata": { "name": name },
        "spec": {
            "storageClassName": "local", "accessModes": ["ReadWriteOnce"], "capacity": { "storage": "50Gi" },
            "local": { "path": format!("/var/{name}") },
            "nodeAffinity": { "required": { "nodeSelectorTerms": [{ "matchExpressions": [on_node] }] } },
        },
    }));
}

/// Returns the number of the node that a pod is scheduled on.
async fn node_of(cluster: &Kubernetes, ordinal: usize) -> usize {
    let script =
        format!("kubectl get pod rempart-{ordinal} -o jsonpath={{.spec.nodeName}} | grep -o '[0-9]'");
    cluster.until_succeeds(&script).await.parse().expect("a number")
}

/// Gives a `LoadBalancer` service its address, and routes that to a node.
fn expose(cluster: &Kubernetes, service: &str, address: &str, node: usize) {
    let status = json!({ "status": { "loadBalancer": { "ingress": [{ "ip": address }] } } });
    cluster.run(&format!("kubectl patch service {service} --subresource status --patch '{status}'"));
    cluster.run(&format!("ip route replace {address} via {}", cluster.address(node)));
}

/// Follows the section "Install", up to a working context `operator`.
async fn install(cluster: &Kubernetes, adapt: impl Fn(&str) -> String) {
    let [_image, identity, chart, finish, context, ..] = &commands(GUIDE, "Install")[..] else {
        panic!("the guide has changed")
    };
    cluster.run(&adapt(identity));
    cluster.run(&adapt(chart));
    expose(cluster, "rempart", "10.78.0.9", 1);
    for ordinal in 0..3 {
        if cluster.try_run(&format!("kubectl get service rempart-{ordinal}")).is_ok() {
            let node = node_of(cluster, ordinal).await;
            expose(cluster, &format!("rempart-{ordinal}"), &format!("10.78.0.{}", ordinal + 1), node);
        }
    }
    cluster.run(&format!("timeout 420 bash -e <<'END'\n{finish}\nEND"));
    cluster.run(&context.replace("--token-file -", "--token-file - --ca-file api.crt"));
}

/// Creates tenants one after the other, each over a new connection and without retries.
struct Writer {
    written: Arc<AtomicUsize>,
    task: JoinHandle<()>,
    connect: Arc<dyn Fn() -> Client + Send + Sync>,
    name: &'static str,
}

impl Writer {
    fn start(cluster: &Kubernetes, name: &'static str) -> Writer {
        let token = cluster.run("kubectl exec rempart-0 -- rempart-controller token --cluster-dir /var/lib/rempart/identity --subject operator");
        let authority = fs::read(cluster.dir().join("api.crt")).expect("the certificate");
        let connect = Arc::new(move || {
            Client::with_ca("https://cloud.example", &token, Some(&authority)).expect("a client")
        });
        let written = Arc::new(AtomicUsize::new(0));
        let (count, client) = (written.clone(), connect.clone());
        let task = tokio::spawn(async move {
            let mut pace = tokio::time::interval(std::time::Duration::from_millis(200));
            for number in 0..usize::MAX {
                pace.tick().await;
                let tenant = Urn::global(Kind::Tenant, &format!("{name}-{number}"));
                let result = client().put(&tenant, &json!({ "spec": { "owners": ["alice"] } })).await;
                result.unwrap_or_else(|error| panic!("write {number} failed: {error:?}"));
                count.store(number + 1, Ordering::Relaxed);
            }
        });
        Writer { written, task, connect, name }
    }

    /// Asserts that no write has failed, and that all are stored.
    async fn finish(self) {
        let before = self.written.load(Ordering::Relaxed);
        let has_advanced = || self.task.is_finished() || self.written.load(Ordering::Relaxed) > before + 5;
        until("further writes", TIMEOUT, has_advanced).await;
        self.task.abort();
        assert!(self.task.await.expect_err("it never ends").is_cancelled(), "a write failed");
        let client = (self.connect)();
        for number in 0..self.written.load(Ordering::Relaxed) {
            client
                .get(&Urn::global(Kind::Tenant, &format!("{}-{number}", self.name)))
                .await
                .expect("it is stored");
        }
    }
}

/// A host outside the cluster, with one guest.
struct Host {
    agent: Agent,
    _daemon: Daemon,
    hypervisor: Hypervisor,
}

impl Host {
    async fn join(cluster: &Kubernetes) -> Host {
        cluster.run(commands(GUIDE, "Install").last().expect("the command for a join token"));
        let hypervisor = Hypervisor::start(&cluster.dir().join("hv")).expect("a hypervisor");
        let agent = Agent {
            host: "host-1".to_owned(),
            data_dir: cluster.dir().join("host-1"),
            libvirt_uri: hypervisor.uri(),
            controllers: "c1.cloud.example:7080,c2.cloud.example:7080,c3.cloud.example:7080".to_owned(),
            join_token_file: cluster.dir().join("host-1.token"),
            disk_mib: Some(100_000),
            environment: Vec::new(),
            confined: false,
            program: None,
            namespace: None,
        };
        let host = Host { _daemon: agent.start().expect("it starts"), agent, hypervisor };
        let tenant =
            json!({ "metadata": { "kind": "tenant", "name": "acme" }, "spec": { "owners": ["operator"] } });
        cluster.run(&format!(
            "echo '{tenant}' | rempart apply -f -
             rempart -t acme create workspace w
             rempart -t acme -w w image upload {} --name tiny --boot bios
             rempart -t acme -w w run web-1 --image tiny --no-network --timeout 400",
            cached_image("tiny").display()
        ));
        until("the guest to boot", TIMEOUT, || host.boots() == 1).await;
        host
    }

    fn boots(&self) -> usize {
        let domains = self.hypervisor.domains().expect("libvirt answers");
        domains.iter().map(|uid| console(&self.agent, uid).matches("tiny: ready").count()).sum()
    }
}

fn assert_no_restarts(cluster: &Kubernetes) {
    let counts =
        cluster.run("kubectl get pods -o jsonpath='{.items[*].status.containerStatuses[*].restartCount}'");
    assert_eq!(counts, "0 0 0");
}

/// Loses the volume of a pod, and follows the guide to replace it.
async fn replace_volume(cluster: &Kubernetes, ordinal: usize, old_id: usize, new_id: usize) {
    let node = node_of(cluster, ordinal).await;
    let volume = cluster.get(&format!("pvc data-rempart-{ordinal}"))["spec"]["volumeName"].clone();
    cluster.on_node(node, &format!("find /var/{volume} -mindepth 1 -delete || true"));
    cluster.run(&format!("kubectl delete pod rempart-{ordinal}"));
    cluster
        .until_succeeds(&format!("kubectl logs rempart-{ordinal} -c identity | grep 'Replace a lost volume'"))
        .await;

    add_volume(cluster, node, &format!("spare-{new_id}"));
    let [variables, steps] = commands(GUIDE, "Replace a lost volume")[..] else {
        panic!("the guide has changed")
    };
    assert!(variables.contains("pod=1 old=2 new=4 address=c2.cloud.example:7080 survivor=0"));
    let address = format!("c{}.cloud.example:7080", ordinal + 1);
    let variables = format!("pod={ordinal} old={old_id} new={new_id} address={address} survivor=2");
    cluster.run(&format!("timeout 420 bash -ex <<'END'\n{variables}{steps}\nEND"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes minutes: make soak PART=kubernetes-chart"]
async fn controllers_serve_a_host_through_restarts_and_lost_volumes() {
    if !require_program("kubeadm") || !has_own_network_and_mounts_after(prepare) {
        return;
    }
    let mut cluster = site().await;
    install(&cluster, str::to_owned).await;
    cluster.run("curl -sSf --cacert api.crt https://cloud.example/ | grep -i '<html'");
    let host = Host::join(&cluster).await;

    let writer = Writer::start(&cluster, "restart");
    for ordinal in 0..3 {
        cluster.run(&format!("kubectl delete pod rempart-{ordinal}"));
        cluster.until_succeeds(&format!("kubectl wait --for condition=Ready pod/rempart-{ordinal}")).await;
    }
    // The number is as in a file of values, where Helm takes every number for a float.
    let upgrade = commands(GUIDE, "Secret settings and files")[0].trim_end();
    cluster.run(&format!(": >oidc.toml\n{upgrade} --set-json settings.blob-grace-seconds=2592000"));
    cluster.run(ROLLOUT);
    cluster.run("kubectl exec rempart-0 -- printenv REMPART_SMTP_URL");
    writer.finish().await;
    assert_no_restarts(&cluster);

    // A node loses power. Meanwhile its volume gets group permissions, as when a kubelet applies fsGroup again.
    let mut ordinal = 0;
    while node_of(&cluster, ordinal).await != 3 {
        ordinal += 1;
    }
    cluster.power_off(3);
    cluster.until_succeeds("rempart -t acme create workspace without-a-node").await;
    cluster.run("chmod g-s node-3/var/disk-3");
    cluster.power_on(3).await;
    let has_restarted = "{.status.containerStatuses[0].restartCount}'=1";
    cluster
        .until_succeeds(&format!("kubectl wait pod/rempart-{ordinal} --for jsonpath='{has_restarted}"))
        .await;
    cluster.until_succeeds("kubectl wait --for condition=Ready pods --all").await;

    // The first pod founded the cluster, so it is a case of its own.
    replace_volume(&cluster, 1, 2, 4).await;
    replace_volume(&cluster, 0, 1, 5).await;
    assert_eq!(cluster.run("rempart cluster status -o json | jq -c '[.items[].id]'"), "[3,4,5]");
    assert_eq!(host.boots(), 1, "the guest was never restarted");
    cluster.run("rempart cluster lead 5; rempart -t acme -w w restart web-1 --timeout 400");
    until("the guest to boot again", TIMEOUT, || host.boots() == 2).await;

    cluster.run("helm uninstall rempart --wait");
    assert_eq!(cluster.get("pvc")["items"].as_array().map(Vec::len), Some(3), "the volumes are kept");
}

/// The controllers find each other by the cluster's DNS here, although each new pod has another address.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes minutes: make soak PART=kubernetes-chart"]
async fn last_release_is_upgraded() {
    let Some(released) = released_programs() else { return };
    let prepare = || {
        prepare();
        build_image(&released.join("rempart-controller"), "controller-released");
    };
    if !require_program("kubeadm") || !has_own_network_and_mounts_after(prepare) {
        return;
    }
    let cluster = site().await;
    cluster.import(&cached_archive("controller-released"), "registry.example");
    cluster
        .run(&format!("mkdir released; git -C $REPOSITORY archive {LAST_RELEASE}:helm | tar -x -C released"));
    install(&cluster, |commands| {
        let commands = (1..=3).fold(commands.to_owned(), |commands, id| {
            commands.replace(
                &format!("{id}=c{id}.cloud.example"),
                &format!("{id}=rempart-{}.rempart-peers.default.svc", id - 1),
            )
        });
        let commands = format!("PATH={}:$PATH{commands}", released.display());
        commands
            .replace("install rempart helm ", "install rempart released ")
            .replace("'addresses={", "'global.unused={")
    })
    .await;
    cluster.run("rempart create tenant old --owner alice");

    cluster.run(commands(GUIDE, "Upgrade")[0]);
    cluster.run(ROLLOUT);
    assert_no_restarts(&cluster);
    let version = env!("CARGO_PKG_VERSION");
    cluster
        .until_succeeds(&format!("test $(rempart cluster status -o json | grep -c '\"{version}') -ge 3"))
        .await;
    cluster.run("rempart get tenant old");

    let writer = Writer::start(&cluster, "new");
    cluster.run("helm upgrade rempart helm --reuse-values --set settings.electoin-ms=2000");
    cluster.until_succeeds("kubectl logs rempart-2 | grep election-ms").await;
    cluster.run(&format!(
        "helm rollback rempart; {ROLLOUT}; kubectl rollout restart statefulset/rempart; {ROLLOUT}"
    ));
    writer.finish().await;
}
