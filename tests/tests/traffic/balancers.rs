//! An internal load balancer under load, while its members are drained, migrate and die, and while agents restart.

mod https;
mod public;

use std::collections::BTreeSet;
use std::process::Command;
use std::time::Instant;

use rempart_api::Kind;
use rempart_api::metrics::PROMETHEUS;
use rempart_tests::{WAIT_TIMEOUT, metrics, remove_networks, stdout_of, until_some, volume};
use serde_json::{Value, json};

use super::fixture::{Fixture, Guest};
use crate::migration::scenario::{host, rempart};

/// Sends about twenty requests a second, and notes the name on each page, or `failed`. It uses the address, because names do not
/// resolve while the agent restarts.
const LOAD: &str = "(while :; do tiny-fetch $address | grep -o 'h1>[a-z]*<' | cut -c4- | tr -d '<' | grep . || echo failed; \
    usleep 50000; done >>/run/answers 2>/dev/null &)";

/// Two members on different hosts, and a client on the host of `near`.
struct Service {
    fixture: Fixture,
    client: Guest,
    near: Guest,
    far: Guest,
}

/// Starts a guest on the host at this index.
pub(super) async fn start(fixture: &Fixture, name: &str, position: usize) -> Guest {
    let others = Vec::from_iter((0..fixture.hosts.len()).filter(|other| *other != position).map(host));
    for other in &others {
        fixture.operator.act(other, "cordon").await.expect("accepted");
    }
    fixture.nic(name, json!({})).await;
    fixture
        .put(
            &volume(name),
            json!({ "sizeGB": 1, "skuRef": "skus/le500", "sourceImageRef": "tenants/public/images/tiny" }),
        )
        .await;
    let guest = fixture
        .start(name, json!({ "primaryNicRef": format!("nics/{name}"), "antiAffinityGroup": name }))
        .await;
    for other in &others {
        fixture.operator.act(other, "uncordon").await.expect("accepted");
    }
    assert_eq!(guest.host, position);
    guest
}

impl Service {
    async fn start() -> Service {
        let fixture = Fixture::open().await;
        fixture.create_network("default").await;
        let (client, near, far) = (
            start(&fixture, "client", 0).await,
            start(&fixture, "near", 0).await,
            start(&fixture, "far", 1).await,
        );
        for guest in [&client, &near, &far] {
            guest.wait_for_console("tiny: address eth0 fd10:").await;
            guest.wait_for_console("tiny: address eth0 10.").await;
        }
        let service = Service { fixture, client, near, far };
        service.create_balancer().await;
        let status = service.await_states(["healthy", "healthy"]).await;
        service.client.command("until tiny-fetch web.internal | grep h1; do sleep 1; done", "<h1>").await;
        service.client.command(&format!("address={}; {LOAD}", status["addresses"][0]), "").await;
        service.await_answers(&[&service.near, &service.far]).await;
        service
    }

    /// Creates the balancer, with one member by name and one by label, and logs how soon both hosts have its rules.
    async fn create_balancer(&self) {
        rempart(&self.fixture, &format!("label instance {} app=web", self.far.name));
        let create = format!(
            "lb create web --port 80 --member {} --member-label app=web --check-interval 1 --check-timeout 2",
            self.near.name
        );
        let began = Instant::now();
        rempart(&self.fixture, &create);
        until_some("both hosts to have the balancer", WAIT_TIMEOUT, || async {
            self.rulesets().into_iter().find(|rules| !rules.contains("dnat ip to numgen")).map_or(Ok(()), Err)
        })
        .await;
        self.fixture.log_progress(&format!(
            "the balancer was ready {:.2} s after the command began",
            began.elapsed().as_secs_f64()
        ));
    }

    /// Returns the chains of the network on each host that runs.
    fn rulesets(&self) -> Vec<String> {
        let namespaces =
            self.fixture.hosts.iter().flat_map(|host| host.networks()).filter(|name| !name.contains("-frt"));
        namespaces
            .map(|name| {
                stdout_of(
                    Command::new("ip").args(["netns", "exec", &name, "nft", "--terse", "list", "ruleset"]),
                )
            })
            .collect()
    }

    /// Waits until the status has these states for `near` and `far`, in both IP versions.
    async fn await_states(&self, [near, far]: [&str; 2]) -> Value {
        let expected = [near, near, far, far];
        let has_states = |status: &Value| {
            status["members"].as_array().is_some_and(|all| all.iter().map(|one| &one["state"]).eq(expected))
        };
        self.fixture
            .wait_for_status(
                &self.fixture.in_workspace(Kind::LoadBalancer, "web"),
                &format!("to have {expected:?}"),
                has_states,
            )
            .await
    }

    /// Waits until exactly these members have answered twenty requests in a row.
    async fn await_answers(&self, members: &[&Guest]) {
        let expected: BTreeSet<&str> = members.iter().map(|member| member.name.as_str()).collect();
        let next = "n=$(($(wc -l </run/answers)+20)); until [ $(wc -l </run/answers) -ge $n ]; do sleep 0.2; done; tail -n 20 /run/answers | sort -u";
        until_some(&format!("answers from {expected:?}"), WAIT_TIMEOUT, || async {
            let answers = self.client.command(next, "").await;
            if answers.split_whitespace().collect::<BTreeSet<_>>() == expected {
                Ok(())
            } else {
                Err(answers)
            }
        })
        .await;
    }

    async fn assert_no_failure(&self, step: &str) {
        self.client.command("echo failures=$(grep -c failed /run/answers).", "failures=0.").await;
        self.fixture.log_progress(&format!("no request has failed: {step}"));
    }
}

pub(super) fn tenant_gauges(fixture: &Fixture) -> String {
    let url = format!("{}{}", fixture.cluster.layout.url(1), PROMETHEUS.replace("{tenant}", "acme"));
    let header = format!("authorization: Bearer {}", fixture.cluster.layout.token("alice").expect("a token"));
    stdout_of(Command::new("curl").args(["-fsS", "-H", &header, &url]))
}

/// Migrates a guest between the first two hosts.
pub(super) async fn migrate(fixture: &Fixture, guest: &Guest) -> Guest {
    let urn = rempart_api::Urn::global(Kind::Migration, &format!("{}-from-{}", guest.name, guest.host));
    fixture.operator.put(&urn, &json!({ "spec": { "resource": guest.uid } })).await.expect("accepted");
    until_some("the migration to succeed", 2 * WAIT_TIMEOUT, || async {
        let status =
            fixture.operator.get(&urn).await.map_err(|error| error.to_string())?.status.unwrap_or_default();
        if status["phase"] == "finished" && status["outcome"] == "succeeded" {
            Ok(())
        } else {
            Err(status.to_string())
        }
    })
    .await;
    fixture.moved(guest, 1 - guest.host)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_follow_the_healthy_members_and_deletion_leaves_nothing() {
    let mut service = Service::start().await;
    let status = service.await_states(["healthy", "healthy"]).await;
    service
        .client
        .command(&format!("tiny-fetch {}", status["addresses"][1].as_str().expect("an IPv6 address")), "<h1>")
        .await;
    assert!(rempart(&service.fixture, "net trace client web 80").contains("members in service: 2 of 2"));

    rempart(&service.fixture, &format!("lb remove-member web {}", service.near.name));
    service.await_answers(&[&service.far]).await;
    rempart(&service.fixture, &format!("lb add-member web {}", service.near.name));
    service.await_answers(&[&service.near, &service.far]).await;
    service.assert_no_failure("a member was drained, and has returned").await;

    service.far.command("kill $(pidof httpd)", "").await;
    service.await_states(["healthy", "refused"]).await;
    service.await_answers(&[&service.near]).await;
    service.client.command(": >/run/answers", "").await;
    service.fixture.hosts.iter_mut().for_each(super::fixture::Host::restart_agent);
    service.fixture.wait_until_connected().await;
    service.await_answers(&[&service.near]).await;
    service.far.command("httpd -h /run/www", "").await;
    service.await_answers(&[&service.near, &service.far]).await;
    service.assert_no_failure("the agents have restarted while a member was down").await;

    let fixture = &service.fixture;
    let agent = metrics(&fixture.hosts[service.client.host].daemon.as_ref().expect("it runs").log()).await;
    let counted = agent
        .lines()
        .find_map(|line| line.strip_prefix("rempart_agent_balancer_connections_total{")?.rsplit(' ').next());
    assert!(counted.and_then(|count| count.parse::<u64>().ok()) > Some(50), "{agent}");
    service.await_states(["healthy", "healthy"]).await;
    let gauges = tenant_gauges(fixture);
    assert!(
        gauges.contains(
            r#"in_service{tenant="acme",workspace="w",name="web",port="80",protocol="tcp",ip_version="4"} 2"#
        ),
        "{gauges}"
    );

    rempart(fixture, "lb update web --public");
    let public = public::await_members(fixture).await.ip().to_string();
    assert!(
        rempart(fixture, &format!("net trace 192.0.2.1 {public} 80")).contains("members in service: 2 of 2")
    );

    rempart(fixture, "lb delete web --yes");
    until_some("the balancer's rules to be gone", WAIT_TIMEOUT, || async {
        service
            .rulesets()
            .into_iter()
            .find(|rules| rules.contains("balancer") || rules.contains("vips"))
            .map_or(Ok(()), Err)
    })
    .await;
    let is_clean = |host: &super::fixture::Host| host.networks().len() == 1 && !host.answers_for(&public);
    rempart_tests::until("the fronts to be gone", WAIT_TIMEOUT, || fixture.hosts.iter().all(is_clean)).await;
    assert!(!rempart(fixture, "ip list").contains(&public));
    assert!(!rempart(fixture, "nic list").contains("web-lb"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn service_survives_migrations_and_the_death_of_a_host_without_controllers() {
    let mut service = Service::start().await;
    // Each of them leaves or joins the host of another.
    service.near = migrate(&service.fixture, &service.near).await;
    service.client = migrate(&service.fixture, &service.client).await;
    service.far = migrate(&service.fixture, &service.far).await;
    service.await_states(["healthy", "healthy"]).await;
    service.await_answers(&[&service.near, &service.far]).await;
    service.assert_no_failure("both members and the client have migrated").await;

    service.fixture.cluster.kill(1);
    let host = &mut service.fixture.hosts[service.far.host];
    host.daemon.take().expect("it runs").kill();
    host.hypervisor.cut_power().expect("they end");
    remove_networks(&host.agent.data_dir).expect("they go");
    service.await_answers(&[&service.near]).await;
    service.fixture.log_progress("the client avoids the dead host");
}
