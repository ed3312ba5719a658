//! Features of networks while a guest runs on an agent of 0.3.0.

use rempart_api::{ErrorCode, Kind};
use rempart_tests::{Agent, WAIT_TIMEOUT, released_programs, tenant_command, until_some};
use serde_json::json;

use super::fixture::Fixture;
use super::routers::serve_addresses;
use crate::migration::scenario::{host, rempart};

/// Replaces the agent of the first host, and waits until the controllers know its release.
async fn run_agent(fixture: &mut Fixture, program: Option<std::path::PathBuf>) {
    let release = if program.is_some() { "0.3.0" } else { env!("CARGO_PKG_VERSION") };
    fixture.hosts[0].agent.program = program;
    fixture.hosts[0].restart_agent();
    until_some(&format!("an agent of {release}"), WAIT_TIMEOUT, || async {
        let status = json!(fixture.operator.get(&host(0)).await.map_err(|error| error.to_string())?.status);
        if status["host"]["agentVersion"] == release { Ok(()) } else { Err(status.to_string()) }
    })
    .await;
}

fn refusal(fixture: &Fixture, line: &str) -> String {
    let mut command = tenant_command(&fixture.cluster, fixture.dir.path(), line);
    let output = command.env("REMPART_WORKSPACE", "w").output().expect("it runs");
    assert!(!output.status.success(), "rempart {line} succeeded");
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_gateway_waits_for_the_upgrade_of_the_agents_of_its_guests() {
    let Some(programs) = released_programs("d22dd728") else { return };
    let released = || Some(programs.join("rempart-agent"));
    let first_is_released = |agent: &mut Agent, _: &std::path::Path| {
        agent.program = released().filter(|_| agent.host == "h1");
    };
    let mut fixture = Fixture::open_with(1, first_is_released).await;
    fixture.create_network("default").await;
    let guest = super::balancers::start(&fixture, "web", 0).await;
    guest.wait_for_console("tiny: address eth0 10.").await;
    serve_addresses(fixture.external.listen(80).expect("a free port"));
    let source = "echo | nc -w 5 203.0.113.1 80";

    for line in ["nat-gateway create out", "load-balancer create front --port 80 --member web"] {
        let why = refusal(&fixture, line);
        assert!(why.contains("agent that is too old") && !why.contains("h1"), "{why}");
    }
    let table = rempart_api::Urn::in_network(Kind::RouteTable, "acme", "w", "default", "rt");
    let routes = json!({ "spec": { "routes": [{ "destinationCidrBlock": "0.0.0.0/0", "targetRef": "instances/web" }] } });
    let error = fixture.alice.clone().with_error_codes().put(&table, &routes).await.expect_err("a refusal");
    assert_eq!(error.code(), Some(ErrorCode::AgentTooOld));
    guest.command(source, "203.0.113.").await;
    let findings = fixture.operator.installation().await.expect("a status").findings;
    assert!(findings.iter().any(|one| one.symptom == "agent-too-old" && one.message.contains("h1")));

    run_agent(&mut fixture, None).await;
    rempart(&fixture, "nat-gateway create out");
    let gateway = fixture.in_workspace(Kind::NatGateway, "out");
    let status = fixture.wait_for_status(&gateway, "to exist", |_| true).await;
    let address = status["publicAddress"].as_str().expect("an address");
    guest.command(&format!("until {source} | grep -F {address}; do sleep 1; done"), address).await;

    run_agent(&mut fixture, released()).await;
    assert!(refusal(&fixture, "net trace web 9.9.9.9 80").contains("too old for NAT gateways"));
    assert!(rempart(&fixture, "explain nat-gateway out").contains("the agent on its host is too old"));
    rempart(&fixture, "nat-gateway delete out --yes");
    // The older agent does not remove the routing rules that the newer one has left.
    run_agent(&mut fixture, None).await;
    guest.command(&format!("until {source} | grep -F 203.0.113.; do sleep 1; done"), "203.0.113.").await;
}
