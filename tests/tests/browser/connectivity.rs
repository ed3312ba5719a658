//! Compares the connectivity check with real packets from the external network.

use rempart_api::Kind;
use rempart_tests::ROUTER;
use serde_json::json;

use super::chromium::{Browser, run_web_script};
use crate::traffic::fixture::Fixture;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn port_that_is_open_to_a_block_is_not_called_blocked() {
    run_web_script(&[]);
    let (fixture, browser) = tokio::join!(Fixture::open(), Browser::open("en"));
    fixture.create_network("default").await;
    let rule = json!({ "direction": "ingress", "protocol": "tcp", "ports": { "from": 80 }, "sourceRef": ["203.0.113.0/24"] });
    fixture.put(&fixture.in_workspace(Kind::SecurityGroup, "office"), json!({ "rules": [rule] })).await;
    let address = fixture.create_public_ip("web").await;
    fixture
        .run(
            "web",
            json!({ "publicIpRefs": ["public-ips/web"], "securityGroupRefs": ["security-groups/office"] }),
        )
        .await;
    let page =
        fixture.external.run(&format!("curl -sS -m 20 --retry 5 --retry-all-errors http://{address}/"));
    assert!(page.expect("an open port").contains("web"));

    let url = fixture.cluster.layout.url(1);
    let link = fixture.alice.sign_in_link().await.expect("a link").url;
    browser.go(&format!("{url}/sign-in#{}", link.split_once('#').expect("a fragment").1)).await;
    browser.sees("Workspaces").await;
    browser.go(&format!("{url}/t/acme/w/w/networks")).await;
    let choose_port = "const field = document.querySelector('#from [type=number]');
        field.value = 80; return field.dispatchEvent(new Event('input', { bubbles: true }))";
    browser.wait_until("the port of the diagram", choose_port).await;
    browser.sees("allowed for listed addresses").await;
    browser.sees("only for these external addresses: 203.0.113.0/24").await;
    browser.fill("Destination", &address).await;
    browser.fill("Port", "80").await;
    for (source, verdict) in [(ROUTER, "allowed"), ("198.51.100.7", "blocked")] {
        browser.fill("Source", source).await;
        browser.click("Check").await;
        let last = format!(
            "return document.querySelector('main form tbody tr:last-child .badge').textContent === '{verdict}'"
        );
        browser.wait_until(&format!("{source} to be {verdict}"), &last).await;
    }
}
