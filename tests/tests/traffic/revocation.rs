//! The external network: addresses that no tenant gets, and a host that is revoked.

use rempart_api::{Kind, Urn};
use rempart_tests::{ROUTER, WAIT_TIMEOUT, until};
use serde_json::json;

use super::fixture::{Fixture, Guest};

pub(super) async fn provider_addresses_are_not_allocated(fixture: &Fixture) {
    let pool = json!({ "spec": { "blocks": ["203.0.113.0/28"] } });
    fixture.operator.put(&Urn::global(Kind::AddressPool, "overlapping"), &pool).await.expect("a pool");
    for address in ["203.0.113.0", ROUTER, "203.0.113.11", "203.0.113.12"] {
        let body = json!({ "spec": { "version": "IPv4", "address": address } });
        let refusal = fixture
            .alice
            .put(&fixture.in_workspace(Kind::PublicIp, "reserved"), &body)
            .await
            .expect_err(address);
        assert!(refusal.to_string().contains("is reserved"), "{refusal}");
    }
}

/// `guest` serves a page at the address `public`, and has booted twice.
pub(super) async fn revoked_host_stays_off_the_network(fixture: &mut Fixture, guest: &Guest, public: &str) {
    let is_served =
        |fixture: &Fixture| fixture.external.run(&format!("curl -sS -m 2 http://{public}/")).is_ok();
    let name = format!("h{}", guest.host + 1);
    fixture.operator.act(&Urn::global(Kind::Host, &name), "revoke").await.expect("accepted");
    until("the public address to be withdrawn", WAIT_TIMEOUT, || !is_served(fixture)).await;

    fixture.reboot(guest.host);
    let host = &mut fixture.hosts[guest.host];
    let daemon = host.daemon.take().expect("it runs");
    until("the rebooted agent to be refused again", WAIT_TIMEOUT, || {
        let log = daemon.log();
        let since_boot = log.split_once("until it is enrolled again").unwrap_or_default().1;
        since_boot.matches("session refused").count() > 3
    })
    .await;
    daemon.kill();
    let token = fixture.cluster.layout.join_token(&["--host", &name]).expect("a token");
    std::fs::write(&host.agent.join_token_file, token).expect("written");
    let domains = host.hypervisor.virsh(&["list", "--uuid"]).expect("libvirt answers");
    assert!(!domains.contains(&guest.uid), "a revoked host has started its guest");

    host.daemon = Some(host.agent.start().expect("it starts"));
    guest.wait_for_console("tiny: boot 3 of this disk").await;
    until("the public address to be served again", WAIT_TIMEOUT, || is_served(fixture)).await;
    let status = fixture
        .wait_for_status(&fixture.in_workspace(Kind::Instance, &guest.name), "to exist", |_| true)
        .await;
    assert!(status.to_string().contains("HostRebooted"), "{status}");
}
