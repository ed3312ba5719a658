//! Runs the chart `helm/cloud-controller` with two replicas, against a real API server, real hosts and real balancers.
//!
//! The nodes are objects for `tiny` guests, whose web server stands in for a node port. `csi::pods` has guests with real kubelets.

use rempart_api::{Kind, Urn};
use rempart_tests::{ROUTER, instance, require_program, run, until, until_some};
use serde_json::{Value, json};

use super::cluster::{Kubernetes, TIMEOUT, cached_archive};
use super::commands;
use super::tenant::{build_drivers_image, in_workspace, owner_shell, start_cluster, with_server};
use crate::traffic::fixture::{Fixture, address};

const GUIDE: &str = include_str!("../../../docs/using/kubernetes-cloud-controller.md");
const UNINITIALIZED: &str = "node.cloudprovider.kubernetes.io/uninitialized";

/// Follows the guide. The pods run on the control plane's node.
pub(super) fn install(fixture: &Fixture, cluster: &Kubernetes, server: &str) {
    let [account, chart] = commands(GUIDE, "Install")[..] else { panic!("the guide has changed") };
    run(&mut owner_shell(&fixture.cluster.layout, cluster.dir(), &in_workspace(account)))
        .expect("the guide's commands work");
    cluster.import(&cached_archive("kubernetes-drivers"), "registry.example");
    let chart = with_server(&in_workspace(chart), server).replace("10.0.0.2", &cluster.address(1));
    cluster.run(&format!(
        r#"{} --set-json 'nodeSelector={{"kubernetes.io/hostname": "node-1"}}'"#,
        chart.trim_end()
    ));
}

/// Registers a node as a kubelet with `--cloud-provider=external` does. It never becomes ready.
fn register(cluster: &Kubernetes, name: &str, provider_id: Option<&str>) {
    let taint = json!({ "key": UNINITIALIZED, "value": "true", "effect": "NoSchedule" });
    cluster.apply(&json!({ "apiVersion": "v1", "kind": "Node", "metadata": { "name": name }, "spec": { "providerID": provider_id, "taints": [taint] } }));
}

fn create_service(cluster: &Kubernetes, name: &str, annotations: Value, node_port: Option<u16>) {
    cluster.apply(&json!({
        "apiVersion": "v1", "kind": "Service", "metadata": { "name": name, "annotations": annotations },
        "spec": { "type": "LoadBalancer", "ports": [{ "port": 8080, "nodePort": node_port }] },
    }));
}

pub(super) async fn address_of(cluster: &Kubernetes, service: &str) -> String {
    cluster
        .until_succeeds(&format!("kubectl get service {service} -o jsonpath='{{..ingress[*].ip}}' | grep ."))
        .await
}

async fn wait_for_warning(cluster: &Kubernetes, object: &str, text: &str) {
    cluster.until_succeeds(&format!("kubectl describe {object} | grep -F '{text}'")).await;
}

/// Returns the resources that the cluster has created, each as its name and version.
pub(super) async fn created(fixture: &Fixture) -> Vec<(String, Option<u64>)> {
    let mut all = Vec::new();
    for kind in [Kind::LoadBalancer, Kind::Nic, Kind::PublicIp, Kind::SecurityGroup] {
        let listed = fixture
            .alice
            .list_all(&fixture.in_workspace(kind, ""), Some("kubernetes-cluster=shop"))
            .await
            .expect("a list");
        all.extend(listed.into_iter().map(|view| (view.metadata.name, view.metadata.resource_version)));
    }
    all
}

async fn wait_for_resources(fixture: &Fixture, count: usize) {
    until_some(&format!("{count} resources"), TIMEOUT, || async {
        let all = created(fixture).await;
        if all.len() == count { Ok(()) } else { Err(format!("{all:?}")) }
    })
    .await;
}

/// Waits until the controller has made a whole round since this call.
async fn wait_for_round(cluster: &Kubernetes) {
    for _ in 0..2 {
        cluster.run("kubectl label node web-1 topology.kubernetes.io/region-");
        cluster
            .until_succeeds("kubectl get nodes -l topology.kubernetes.io/region -o name | grep web-1")
            .await;
    }
}

/// Returns the guests that answer twenty requests from the external network.
fn responders(fixture: &Fixture, address: &str) -> Vec<&'static str> {
    let fetch = || fixture.external.run(&format!("curl -sS -m 2 http://{address}:8080/")).ok();
    let pages: String = std::iter::from_fn(fetch).take(20).collect();
    ["web-1", "web-2"].into_iter().filter(|name| pages.contains(name)).collect()
}

async fn check_balancers(fixture: &Fixture, cluster: &Kubernetes) {
    create_service(cluster, "web", json!({}), Some(80));
    let public = address_of(cluster, "web").await;
    let wait_for_responders = async |expected: &[&str]| {
        until(&format!("answers from {expected:?}"), TIMEOUT, || responders(fixture, &public) == expected)
            .await
    };
    wait_for_responders(&["web-1", "web-2"]).await;
    cluster.run("kubectl label node web-2 node.kubernetes.io/exclude-from-external-load-balancers=");
    wait_for_responders(&["web-1"]).await;
    for (range, expected) in [("198.51.100.7/24", &[][..]), (&format!("{ROUTER}/32"), &["web-1"])] {
        cluster.run(&format!(
            "kubectl patch service web --patch '{}'",
            json!({ "spec": { "loadBalancerSourceRanges": [range] } })
        ));
        wait_for_responders(expected).await;
    }

    let own = fixture.create_public_ip("www").await;
    create_service(cluster, "fixed", json!({ "load-balancer.rempart/public-ips": "www" }), None);
    create_service(cluster, "inner", json!({ "load-balancer.rempart/internal": "true" }), None);
    create_service(cluster, "wrong", json!({ "load-balancer.rempart/public-ips": "missing" }), None);
    assert_eq!(address_of(cluster, "fixed").await, own);
    assert!(address_of(cluster, "inner").await.starts_with("10.0.1."));
    wait_for_warning(cluster, "service wrong", "missing does not exist").await;
    // Each new resource version of an invalid service gets its own warning event.
    cluster.run("kubectl label service wrong edited=true");
    cluster.until_succeeds("test $(kubectl describe service wrong | grep -c 'does not exist') = 2").await;
    let settled = created(fixture).await;
    assert_eq!(settled.len(), 4 + 2 + 2, "nothing is left of the refused service: {settled:?}");
    wait_for_round(cluster).await;
    assert_eq!(created(fixture).await, settled, "a settled balancer is not written again");

    // A balancer that a user deletes comes back at its address.
    let name = &settled.iter().find(|(name, _)| name.starts_with("default-web-")).expect("the balancer").0;
    fixture.alice.delete(&fixture.in_workspace(Kind::LoadBalancer, name)).await.expect("deleted");
    wait_for_resources(fixture, 8).await;
    wait_for_responders(&["web-1"]).await;

    // An allocated address that the user pins or protects outlives its service.
    for (service, is_pinned) in [("pinned", true), ("protected", false)] {
        create_service(cluster, service, json!({}), None);
        address_of(cluster, service).await;
        let is_address =
            |name: &String| name.starts_with(&format!("default-{service}-")) && name.ends_with("ipv4");
        let name =
            created(fixture).await.into_iter().map(|(name, _)| name).find(is_address).expect("an address");
        if is_pinned {
            cluster.run(&format!("kubectl annotate service pinned load-balancer.rempart/public-ips={name}"));
        } else {
            run(&mut owner_shell(
                &fixture.cluster.layout,
                cluster.dir(),
                &format!("rempart protect public-ip {name}"),
            ))
            .expect("protected");
        }
        cluster.run(&format!("kubectl delete service {service} --timeout 2m"));
        wait_for_resources(fixture, 8).await;
        fixture.alice.get(&fixture.in_workspace(Kind::PublicIp, &name)).await.expect("it is kept");
    }

    // The services go in three ways: as usual, by a change of type, and without their finalizer while the controller is down.
    cluster.run(r#"kubectl delete service fixed wrong --timeout 2m; kubectl patch service inner --patch '{"spec": {"type": "ClusterIP"}}'"#);
    wait_for_resources(fixture, 4).await;
    cluster.until_succeeds("test -z $(kubectl get service inner -o jsonpath={.metadata.finalizers})").await;
    fixture
        .alice
        .get(&fixture.in_workspace(Kind::PublicIp, "www"))
        .await
        .expect("the user's address is kept");
    cluster.run(
        r#"kubectl -n kube-system scale deployment rempart-cloud-controller --replicas 0
           kubectl -n kube-system wait --for delete pod -l app.kubernetes.io/name=rempart-cloud-controller --timeout 2m
           kubectl patch service web --type merge --patch '{"metadata": {"finalizers": null}}'
           kubectl delete service web
           kubectl -n kube-system scale deployment rempart-cloud-controller --replicas 2"#,
    );
    wait_for_resources(fixture, 0).await;
    let warned = cluster.run("kubectl get events --field-selector reason=SyncLoadBalancerFailed -o jsonpath='{..involvedObject.name}'");
    assert_eq!(warned, "wrong wrong", "the replicas do not report each other's work as failures");
}

/// None of the nodes is ready, so only Rempart's answers keep them.
async fn check_removal(fixture: &mut Fixture, cluster: &Kubernetes) {
    let nodes = || cluster.run("kubectl get nodes -o jsonpath='{.items[*].metadata.name}'");
    let all = "elsewhere misspelt node-1 renamed stranger web-1";
    let wait_for_failure = async |cause: &str| {
        let logs = "kubectl -n kube-system logs -l app.kubernetes.io/name=rempart-cloud-controller --tail 2";
        cluster.until_succeeds(&format!("test $({logs} | grep -c 'nothing was changed.*{cause}') = 4")).await;
        assert_eq!(nodes(), all);
    };
    cluster.run("kubectl delete node web-2");
    register(cluster, "renamed", Some("rempart://acme/w/web-2"));
    let taint = "node.kubernetes.io/out-of-service";
    cluster.run(&format!("kubectl taint node renamed {taint}=rempart-instance-gone:NoExecute"));
    cluster
        .until_succeeds(&format!("! kubectl get node renamed -o jsonpath={{.spec.taints}} | grep {taint}"))
        .await;
    fixture.alice.act(&instance("web-2"), "stop").await.expect("accepted");
    cluster.until_succeeds("kubectl get node renamed -o jsonpath={.spec.taints} | grep node.cloudprovider.kubernetes.io/shutdown").await;

    fixture.cluster.kill(1);
    wait_for_failure("no response").await;
    fixture.cluster.start_controller(1).expect("it starts");
    fixture.wait_until_connected().await;
    let assignment = Urn::in_tenant(Kind::RoleAssignment, "acme", "shop-cloud");
    let granted = fixture.alice.get(&assignment).await.expect("it exists").spec;
    fixture.alice.delete(&assignment).await.expect("revoked");
    fixture.remove("web-2").await;
    wait_for_failure("roles of the service account").await;

    fixture.put(&assignment, granted).await;
    until("the node to be removed", TIMEOUT, || nodes() == all.replace("renamed ", "")).await;
    wait_for_round(cluster).await;
    assert_eq!(nodes(), all.replace("renamed ", ""));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes minutes: make soak PART=kubernetes-cloud"]
async fn nodes_and_balancers_follow_rempart() {
    if !require_program("kubeadm") {
        return;
    }
    build_drivers_image();
    let mut fixture = Fixture::open().await;
    fixture.create_network("default").await;
    let public = fixture.create_public_ip("web-1").await;
    let (first, _) = tokio::join!(
        fixture.run("web-1", json!({ "publicIpRefs": ["public-ips/web-1"] })),
        fixture.run("web-2", json!({}))
    );
    let (cluster, server) = start_cluster(&fixture).await;
    for name in ["web-1", "web-2", "stranger"] {
        register(&cluster, name, None);
    }
    register(&cluster, "misspelt", Some("rempart://acme/w/wbe-1"));
    register(&cluster, "elsewhere", Some("rempart://acme/other/gone"));
    cluster.run(&format!("kubectl taint node elsewhere {UNINITIALIZED}-"));
    install(&fixture, &cluster, &server);

    cluster
        .until_succeeds(
            "kubectl get node web-1 -o jsonpath={.spec.providerID} | grep -x rempart://acme/w/web-1",
        )
        .await;
    let node = cluster.get("node web-1");
    let labels =
        ["topology.kubernetes.io/zone", "topology.kubernetes.io/region", "node.kubernetes.io/instance-type"];
    assert_eq!(labels.map(|label| node["metadata"]["labels"][label].clone()), ["a", "local", "d2xs"]);
    let addresses = &node["status"]["addresses"];
    assert_eq!(addresses[0], json!({ "type": "InternalIP", "address": address(&first) }));
    assert_eq!(addresses[2], json!({ "type": "ExternalIP", "address": public }), "after the IPv6 address");
    assert!(!node["spec"]["taints"].to_string().contains(UNINITIALIZED), "{node}");
    wait_for_warning(&cluster, "node stranger", "matches no instance").await;
    wait_for_warning(&cluster, "node misspelt", "matches no instance").await;

    check_balancers(&fixture, &cluster).await;
    check_removal(&mut fixture, &cluster).await;
}
