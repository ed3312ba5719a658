//! Runs the chart `helm/csi` with the upstream sidecars and the cloud controller. The workers are Rempart guests on two hosts, and the
//! control plane is a node in namespaces on their external network.

use rempart_tests::{built_image, instance, require_program, run, until_some, volume};
use serde_json::{Value, json};

use super::{Node, create_account, install_step, start_nodes};
use crate::high_availability::site::CephNetwork;
use crate::kubernetes::cloud;
use crate::kubernetes::cluster::{JOIN_TOKEN, Kubernetes, TIMEOUT, cached_archive};
use crate::kubernetes::tenant::{build_drivers_image, start_cluster, with_server};
use crate::migration::scenario::rempart;
use crate::traffic::fixture::Fixture;

/// The volumes of the pod, by claim: a file of each file system, and the raw device.
const FILES: &str = "/ext4/file /xfs/file /dev/raw";

/// Lets the API server reach the kubelets at their private addresses.
fn route(cluster: &Kubernetes, worker: &Node) {
    let private = cluster
        .run(&format!("kubectl get node {} -o jsonpath={{.status.addresses[0].address}}", worker.name));
    cluster.run(&format!("nft add rule site in ip daddr {private} dnat to {}", worker.public_address));
}

async fn join(fixture: &Fixture, cluster: &Kubernetes, workers: &[Node]) {
    let network = json!({ "cniVersion": "1.0.0", "name": "pods", "plugins": [{ "type": "ptp", "ipam": { "type": "host-local", "subnet": "10.244.9.0/24", "routes": [{ "dst": "0.0.0.0/0" }] } }] });
    let script = format!(
        "mkdir -p /etc/cni/net.d && echo '{network}' >/etc/cni/net.d/pods.conflist &&
         echo KUBELET_EXTRA_ARGS=--cloud-provider=external >/etc/default/kubelet &&
         kubeadm join {}:6443 --token {JOIN_TOKEN} --discovery-token-unsafe-skip-ca-verification --skip-phases preflight",
        cluster.address(1)
    );
    std::thread::scope(|scope| {
        for mut ssh in workers.iter().map(|worker| worker.ssh(fixture, &[], &script)) {
            scope.spawn(move || run(&mut ssh).expect("it joins"));
        }
    });
    for worker in workers {
        let name = worker.name;
        cluster
            .until_succeeds(&format!("kubectl wait node/{name} --for jsonpath={{.spec.providerID}}"))
            .await;
        cluster.run(&format!("kubectl label node {name} worker=true"));
        route(cluster, worker);
    }
}

/// Follows the guide. The snapshot controller runs beside the cluster, since it is not part of the chart.
async fn install(fixture: &Fixture, cluster: &Kubernetes, server: &str) {
    create_account(&fixture.cluster.layout, cluster.dir());
    cluster.import(&cached_archive("csi-sidecars"), "registry.example");
    cluster.run(
        "cat $(dirname $(realpath $(command -v snapshot-controller)))/../crds/*.yaml | kubectl apply -f -",
    );
    cluster.until_succeeds("kubectl get volumesnapshotclasses").await;
    let settings = "--set snapshots=true --set storageClasses.xfs.fsType=xfs --set storageClasses.xfs.sku=encrypted \
                    --set controller.replicas=1 --set-string node.nodeSelector.worker=true \
                    --set-json 'controller.nodeSelector={\"kubernetes.io/hostname\": \"node-1\"}'";
    cluster.run(&format!("{} {settings}", with_server(&install_step(3), server).trim_end()));
    let registered = "kubectl get csinodes worker-1 worker-2 -o jsonpath='{.items[*].spec.drivers[0].allocatable.count}' | grep -x '6 6'";
    cluster.until_succeeds(registered).await;
}

fn claim(name: &str, size: &str, more: Value) -> Value {
    let mut spec =
        json!({ "accessModes": ["ReadWriteOnce"], "resources": { "requests": { "storage": size } } });
    spec.as_object_mut().expect("an object").extend(more.as_object().cloned().unwrap_or_default());
    json!({ "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": { "name": name }, "spec": spec })
}

/// Creates a pod without privileges, which has each claim at `/CLAIM`, and the claim `raw` at `/dev/raw`.
fn create_pod(cluster: &Kubernetes, name: &str, node: &str, claims: &[&str]) {
    let volumes =
        claims.iter().map(|claim| json!({ "name": claim, "persistentVolumeClaim": { "claimName": claim } }));
    let mounts = claims
        .iter()
        .filter(|claim| **claim != "raw")
        .map(|claim| json!({ "name": claim, "mountPath": format!("/{claim}") }));
    let devices = claims
        .iter()
        .filter(|claim| **claim == "raw")
        .map(|_| json!({ "name": "raw", "devicePath": "/dev/raw" }));
    cluster.apply(&json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": { "name": name, "labels": { "app": "web" } },
        "spec": {
            "nodeSelector": { "kubernetes.io/hostname": node }, "volumes": Vec::from_iter(volumes),
            // Group 6 owns the disks.
            "securityContext": { "runAsUser": 1000, "fsGroup": 1000, "supplementalGroups": [6] },
            "containers": [{
                "name": "main", "image": "images.invalid/pause:3.10.1",
                "volumeMounts": Vec::from_iter(mounts), "volumeDevices": Vec::from_iter(devices),
            }],
        },
    }));
}

/// Runs a script in a pod, once that has started.
async fn in_pod(cluster: &Kubernetes, pod: &str, script: &str) -> String {
    cluster.until_succeeds(&format!("kubectl wait --for condition=Ready pod/{pod}")).await;
    cluster.run(&format!("kubectl exec {pod} -- sh -ec '{script}'"))
}

/// Writes random data to all volumes of a pod, and returns its checksums.
async fn write(cluster: &Kubernetes, pod: &str) -> String {
    in_pod(
        cluster,
        pod,
        &format!("for file in {FILES}; do dd if=/dev/urandom of=$file bs=64k count=4 conv=fsync; done"),
    )
    .await;
    checksums(cluster, pod, FILES).await
}

async fn checksums(cluster: &Kubernetes, pod: &str, files: &str) -> String {
    in_pod(cluster, pod, &format!("for file in {files}; do dd if=$file bs=64k count=4 | md5sum; done")).await
}

/// Serves a pod's file on ext4, and asserts that the external network gets it from the service's public address.
async fn check_served(cluster: &Kubernetes, pod: &str) {
    let expected =
        in_pod(cluster, pod, "httpd -p 8080 -h /ext4 </dev/null >/dev/null 2>&1; md5sum </ext4/file").await;
    let address = cloud::address_of(cluster, "web").await;
    assert_eq!(
        cluster.until_succeeds(&format!("curl -sSf -m 20 http://{address}/file | md5sum")).await,
        expected
    );
}

/// Grows the claims while their pod runs, and while the driver's controller pod is replaced.
async fn grow(cluster: &Kubernetes) {
    cluster.run(r#"kubectl patch pvc ext4 xfs raw --patch '{"spec": {"resources": {"requests": {"storage": "3Gi"}}}}'"#);
    cluster.run("kubectl -n kube-system delete pod -l app.kubernetes.io/component=controller --force");
    cluster
        .until_succeeds("kubectl wait pvc ext4 xfs raw --for jsonpath={.status.capacity.storage}=3Gi")
        .await;
    let sizes = in_pod(
        cluster,
        "first",
        "df -m /ext4 /xfs | awk \"NR > 1 { print \\$2 }\"; echo $(($(blockdev --getsize64 /dev/raw) >> 20))",
    )
    .await;
    assert_eq!(
        sizes.lines().filter(|mib| mib.parse().is_ok_and(|mib: u32| mib > 2900)).count(),
        3,
        "{sizes}"
    );
}

/// Restores a snapshot into a larger claim, on the node that has the original.
async fn restore(cluster: &Kubernetes) {
    let expected = checksums(cluster, "first", "/xfs/file").await;
    cluster.apply(&json!({
        "apiVersion": "snapshot.storage.k8s.io/v1", "kind": "VolumeSnapshot", "metadata": { "name": "saved" },
        "spec": { "source": { "persistentVolumeClaimName": "xfs" } },
    }));
    cluster
        .until_succeeds("kubectl wait volumesnapshot/saved --for jsonpath={.status.readyToUse}=true")
        .await;
    write(cluster, "first").await;
    let source = json!({ "apiGroup": "snapshot.storage.k8s.io", "kind": "VolumeSnapshot", "name": "saved" });
    cluster.apply(&claim("copy", "4Gi", json!({ "storageClassName": "xfs", "dataSource": source })));
    create_pod(cluster, "reader", "worker-1", &["copy"]);
    assert_eq!(checksums(cluster, "reader", "/copy/file").await, expected);
    in_pod(cluster, "reader", "test $(df -m /copy | awk \"NR > 1 { print \\$2 }\") -gt 3900").await;
    cluster.run("kubectl delete pod reader");
}

/// Detaches the file systems of the pod `first` in Rempart. The attacher restores them, and a new pod must not get the stale mounts.
async fn detach_by_hand(fixture: &Fixture, cluster: &Kubernetes) {
    let files = "/ext4/file /xfs/file";
    let expected = checksums(cluster, "first", files).await;
    for name in cluster.run("kubectl get pvc ext4 xfs -o jsonpath='{.items[*].spec.volumeName}'").split(' ') {
        rempart(fixture, &format!("volume detach worker-1 {name} --timeout 120"));
    }
    create_pod(cluster, "twin", "worker-1", &["ext4", "xfs"]);
    assert_eq!(checksums(cluster, "twin", files).await, expected);
    cluster.run("kubectl delete pod twin");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes minutes: make soak PART=kubernetes-volumes"]
async fn volumes_follow_their_pods() {
    if !require_program("kubeadm") || !require_program("csi-provisioner") {
        return;
    }
    build_drivers_image();
    built_image("csi-sidecars").expect("the sidecars' images");
    let image = built_image("kubernetes-guest").expect("the workers' image");
    let (_ceph, fixture) = CephNetwork::with_hosts(2, 1).await;
    // Such a volume reads as random bytes until it is formatted.
    rempart_tests::create_sku(&fixture.operator, "encrypted", &[("encryption", "luks"), ("pool", "ceph")])
        .await;
    let workers = start_nodes(&fixture, &image, ["worker-1", "worker-2"]).await;
    let hosts = workers.each_ref().map(|worker| fixture.domain(worker.name).expect("it runs").1);
    assert_ne!(hosts[0], hosts[1]);
    let (cluster, server) = start_cluster(&fixture).await;
    cloud::install(&fixture, &cluster, &server);
    join(&fixture, &cluster, &workers).await;
    install(&fixture, &cluster, &server).await;
    let _snapshot_controller =
        cluster.spawn("snapshot-controller", "snapshot-controller --kubeconfig $KUBECONFIG");

    let claims = ["ext4", "xfs", "raw"];
    cluster.apply(&claim("ext4", "1Gi", json!({})));
    cluster.apply(&claim("xfs", "1Gi", json!({ "storageClassName": "xfs" })));
    cluster.apply(&claim("raw", "1Gi", json!({ "volumeMode": "Block" })));
    create_pod(&cluster, "first", "worker-1", &claims);
    let written = write(&cluster, "first").await;
    assert_eq!(cluster.run("kubectl get pv -o jsonpath='{..nodeSelectorTerms..values[*]}'"), "a a a");
    cluster.apply(&json!({
        "apiVersion": "v1", "kind": "Service", "metadata": { "name": "web" },
        "spec": { "type": "LoadBalancer", "externalTrafficPolicy": "Local", "selector": { "app": "web" }, "ports": [{ "port": 80, "targetPort": 8080 }] },
    }));
    check_served(&cluster, "first").await;
    let fetch =
        format!("busybox wget -qO /dev/null http://{}/file", cloud::address_of(&cluster, "web").await);
    for worker in &workers {
        run(&mut worker.ssh(&fixture, &[], &fetch)).expect("a node reaches its own balancer");
    }
    grow(&cluster).await;
    assert_eq!(checksums(&cluster, "first", FILES).await, written);
    restore(&cluster).await;

    let written = checksums(&cluster, "first", FILES).await;
    detach_by_hand(&fixture, &cluster).await;
    cluster.run("kubectl delete pod first");
    create_pod(&cluster, "second", "worker-2", &claims);
    assert_eq!(
        checksums(&cluster, "second", FILES).await,
        written,
        "the volumes have moved to the other host"
    );
    check_served(&cluster, "second").await;

    // The node freezes with its file systems mounted. Kubernetes gives it up, but its volumes stay until it is off.
    let written = write(&cluster, "second").await;
    let (uid, host) = fixture.domain("worker-2").expect("it runs");
    fixture.hosts[host].hypervisor.virsh(&["suspend", &uid]).expect("frozen");
    cluster.run("kubectl taint node worker-2 node.kubernetes.io/out-of-service=true:NoExecute");
    create_pod(&cluster, "third", "worker-1", &claims);
    cluster
        .until_succeeds(
            "kubectl get volumeattachments -o jsonpath='{..detachError.message}' | grep 'stop the instance'",
        )
        .await;
    assert_eq!(cluster.get("pod third")["status"]["phase"], "Pending");
    rempart(&fixture, "stop worker-2");
    assert_eq!(checksums(&cluster, "third", FILES).await, written, "all synced writes have survived");
    check_served(&cluster, "third").await;
    fixture.alice.delete(&instance("worker-2")).await.expect("accepted");
    cluster.until_succeeds("kubectl wait --for delete node/worker-2").await;
    cluster.run("kubectl delete service web --timeout 2m");
    assert_eq!(cloud::created(&fixture).await, []);

    // The last worker is deleted with its volumes mounted. By itself, Kubernetes would detach them only after six minutes.
    fixture.alice.delete(&instance("worker-1")).await.expect("accepted");
    cluster.until_succeeds("kubectl wait --for delete node/worker-1").await;
    cluster.run("timeout 120 sh -c 'while kubectl get volumeattachments -o name | grep .; do sleep 1; done'");

    // The claim with a snapshot goes first, and its volume goes last.
    cluster.run("kubectl delete pvc --all --timeout 3m");
    cluster.until_succeeds("test $(kubectl get pv -o name | wc -l) = 1").await;
    cluster.run("kubectl delete volumesnapshot saved");
    until_some("only the boot volumes to remain", TIMEOUT, || async {
        let volumes = fixture
            .alice
            .list_all(&volume(""), Some("kubernetes-cluster"))
            .await
            .map_err(|error| error.to_string())?;
        if volumes.is_empty() { Ok(()) } else { Err(format!("{volumes:?}")) }
    })
    .await;
}
