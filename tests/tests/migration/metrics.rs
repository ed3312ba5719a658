//! The metrics of a real guest follow what it does, and survive its migration and the loss of a controller's files.

use std::process::Command;

use rempart_api::metrics::{HOST_HISTORY, MetricsPoint, PROMETHEUS, Period};
use rempart_api::{Kind, Urn};
use rempart_tests::{ROUTER, WAIT_TIMEOUT, instance, stdout_of, until, until_some};
use serde_json::json;

use super::scenario::{NAME, Scenario, rempart};
use crate::traffic::fixture::Fixture;

const MIB: u64 = 1 << 20;

async fn wait_for_sample(
    scenario: &Scenario,
    description: &str,
    condition: impl Fn(&MetricsPoint) -> bool,
) -> MetricsPoint {
    until_some(description, WAIT_TIMEOUT, || async {
        let items =
            scenario.fixture.alice.current_metrics("acme").await.map_err(|error| error.to_string())?.items;
        items.first().map(|item| item.latest).filter(&condition).ok_or_else(|| format!("{items:?}"))
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metrics_follow_a_guest_to_another_host() {
    let fixture = Fixture::open_with(3, |agent, _| {
        agent.environment.push(("REMPART_AGENT_SAMPLE_SECONDS", "1".to_owned()))
    })
    .await;
    let mut scenario = Scenario::open(fixture, "le500", None).await;
    let idle = wait_for_sample(&scenario, "an idle guest", |point| point.cpu_percent < 20.0).await;
    assert!((MIB..200 * MIB).contains(&idle.memory_bytes), "{idle:?}");

    scenario.connection().run("dd if=/dev/zero of=/ballast bs=1M count=100 2>/dev/null; echo");
    wait_for_sample(&scenario, "more memory", |point| point.memory_bytes > idle.memory_bytes + 90 * MIB)
        .await;
    // The host still holds these pages, so only the guest's own figure falls.
    scenario.connection().run("rm /ballast; echo");
    wait_for_sample(&scenario, "less memory", |point| point.memory_bytes < idle.memory_bytes + 30 * MIB)
        .await;

    let disk = "dd if=/dev/zero of=/dev/vda bs=1M seek=900 count=2 conv=fsync; dd if=/dev/vda of=/dev/null bs=1M count=1 iflag=direct";
    let load =
        format!("while :; do {disk}; ping -c 1 -s 50000 {ROUTER}; head -c 9000000 /dev/zero | md5sum; done");
    scenario
        .connection()
        .run(&format!("setsid sh -c '{load}' >/dev/null 2>&1 </dev/null & echo $! >/run/load; echo"));
    let is_busy = |point: &MetricsPoint| {
        point.cpu_percent > 20.0
            && point.disk_write_bytes_per_second > point.disk_read_bytes_per_second
            && point.disk_read_bytes_per_second > MIB / 10
            && point.network_receive_bytes_per_second.min(point.network_send_bytes_per_second) > 10_000
    };
    wait_for_sample(&scenario, "a busy guest", is_busy).await;
    scenario.connection().run("kill $(cat /run/load); echo");

    let first = scenario
        .fixture
        .alice
        .metrics_history(&instance(NAME), Period::Hour)
        .await
        .expect("a history")
        .points[0]
        .at;
    scenario.migrate(json!({})).await;
    let moved =
        scenario.fixture.alice.metrics_history(&instance(NAME), Period::Hour).await.expect("a history").to;
    wait_for_sample(&scenario, "a sample from the new host", |point| {
        point.at > moved && point.memory_bytes < 200 * MIB
    })
    .await;

    let fixture = &scenario.fixture;
    let dir = fixture.cluster.layout.data_dir(1).join("metrics");
    std::fs::remove_file(dir.join(&scenario.guest.uid)).expect("the controller has a file");
    let history = fixture.alice.metrics_history(&instance(NAME), Period::Hour).await.expect("a history");
    assert_eq!((history.points[0].at, history.step_seconds), (first, 60));
    until("a new file", WAIT_TIMEOUT, || dir.join(&scenario.guest.uid).exists()).await;
    assert!(rempart(fixture, "top").contains(" of 1 GiB"));
    assert!(rempart(fixture, &format!("top {NAME} --period month")).lines().count() > 1);

    let url = format!("{}{}", fixture.cluster.layout.url(2), PROMETHEUS.replace("{tenant}", "acme"));
    let header = format!("authorization: Bearer {}", fixture.cluster.layout.token("alice").expect("a token"));
    let text = stdout_of(Command::new("curl").args(["-fsS", "-H", &header, &url]));
    assert!(text.contains(r#"rempart_instance_vcpus{tenant="acme",workspace="w",name="web"} 1"#), "{text}");

    let operator = fixture.cluster.client(3, "operator").expect("a client");
    for host in operator.list_all(&Urn::global(Kind::Host, ""), None).await.expect("hosts") {
        let url = format!("{}{}", operator.base_url(), HOST_HISTORY.replace("{name}", &host.metadata.name));
        let history =
            operator.send(reqwest::Method::GET, &url, None, None).await.expect("a history").1.expect("JSON");
        let point: MetricsPoint = serde_json::from_value(history["points"][0].clone()).expect("a point");
        assert!(point.cpu_percent > 0.0 && point.memory_bytes > 200 * MIB, "{point:?}");
    }

    scenario
        .connection()
        .run("rmmod virtio_balloon; dd if=/dev/zero of=/ballast bs=1M count=200 2>/dev/null; echo");
    wait_for_sample(&scenario, "the memory of a guest that no longer reports it", |point| {
        point.memory_bytes > 200 * MIB
    })
    .await;
}
