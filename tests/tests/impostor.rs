//! Tests a compromised host, which has a valid certificate and reports on another host's guests.

use std::time::Duration;

use rempart_api::Urn;
use rempart_mutual_tls::join::{Applicant, join};
use rempart_mutual_tls::{Credentials, ExpectedPeer, JoinToken, Key};
use rempart_proto::agent::v1::agent_message::Message;
use rempart_proto::agent::v1::fleet_client::FleetClient;
use rempart_proto::agent::v1::{
    AgentMessage, Capacity, Failure, Hello, HypervisorHealth, InstanceObserved, Observed, PowerOffCause,
    Presence, VolumeObserved,
};
use rempart_tests::identity::{agent_credentials, connection};
use rempart_tests::{Lab, instance, volume};
use serde_json::{Value, json};
use tonic::{Code, Status};

/// Builds a report that sets every possible field for these objects. Only the host that they are bound to may send it.
fn forged_report(guest: &Value, generation: u64, disk: &Value, sequence: u64) -> AgentMessage {
    let failure = || {
        Some(Failure {
            reason: "Taken".to_owned(),
            message: "words of another host".to_owned(),
            ..Failure::default()
        })
    };
    let text = |uid: &Value| uid.as_str().expect("a uid").to_owned();
    // Alternate between both presence values.
    let presence = if sequence.is_multiple_of(2) { Presence::Absent } else { Presence::Present };
    let instance_report = InstanceObserved {
        uid: text(guest),
        generation,
        epoch: 1,
        presence: presence.into(),
        failure: failure(),
        running: false,
        power_generation: 1,
        off_cause: PowerOffCause::Crashed.into(),
        boot_id: "b".to_owned(),
        awaits_restart: None,
        silent: None,
        service: None,
    };
    let disk = VolumeObserved {
        has_tpm: false,
        uid: text(disk),
        generation: 1,
        epoch: 1,
        presence: presence.into(),
        failure: failure(),
        capture_failure: failure(),
        snapshots: None,
        locked: false,
    };
    let observed =
        Observed { sequence, volumes: vec![disk], instances: vec![instance_report], ..Observed::default() };
    AgentMessage { message: Some(Message::Observed(observed)) }
}

/// Sends the messages in a session as `host`, and returns once the controller has processed them.
async fn send_as(lab: &Lab, credentials: &Credentials, host: &str, messages: Vec<AgentMessage>) -> Status {
    let (_, port) = lab.cluster.layout.ports[0];
    let channel = connection(credentials, ExpectedPeer::AnyController, &format!("127.0.0.1:{port}"));
    let hello = || {
        let hello = Hello {
            host: host.to_owned(),
            boot_id: "b".to_owned(),
            zone: "a".to_owned(),
            capacity: Some(Capacity { vcpus: 4, memory_mib: 4096, disk_mib: 4096 }),
            hypervisor: Some(HypervisorHealth { available: true, ..HypervisorHealth::default() }),
            ..Hello::default()
        };
        AgentMessage { message: Some(Message::Hello(hello)) }
    };
    // A second Hello is refused, and only after all that came before it.
    let all: Vec<_> = [hello()].into_iter().chain(messages).chain([hello()]).collect();
    let open = tokio_stream::StreamExt::chain(tokio_stream::iter(all), tokio_stream::pending());
    let answer = FleetClient::new(channel.expect("an address")).session(open).await;
    let mut answers = answer.expect("its certificate is good").into_inner();
    loop {
        match answers.message().await {
            Ok(Some(_)) => {}
            Ok(None) => panic!("the session ended without a word"),
            Err(status) => return status,
        }
    }
}

/// Returns an object's version and status.
async fn version_and_status(lab: &Lab, urn: &Urn) -> (Option<u64>, Value) {
    let view = lab.view(urn).await.expect("it is there");
    (view.metadata.resource_version, view.status.unwrap_or_default())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn host_cannot_report_on_another_hosts_guest() {
    let mut lab = Lab::open(1).await;
    let before = lab.domains();
    lab.create("web", json!({})).await;
    lab.wait_until_active(&instance("web")).await;
    let guest = json!(lab.new_domain(&before).await);
    let disk = lab.volumes()[0].file_stem().expect("a name").to_string_lossy().into_owned();
    lab.alice.act(&instance("web"), "start").await.expect("accepted");
    // The power state is reported before the operation completes. Wait for both, so that the real host has nothing more to report.
    lab.wait_for_status(&instance("web"), "to be on, and that to be all", |status| {
        status["powerState"] == "on" && status["state"] == "active"
    })
    .await;
    let (mut states, urns) = (Vec::new(), [instance("web"), volume("web")]);
    for urn in &urns {
        states.push(version_and_status(&lab, urn).await);
    }

    // Use the latest generation, so that the report is not discarded as stale.
    let generation = states[0].0.expect("a version");

    let token = lab.cluster.layout.join_token(&["--host", "thief"]).expect("a token");
    let key = Key::generate().expect("a key");
    let token = JoinToken::parse(&token).expect("a token");
    let (_, joined) =
        join(&token, &key, Applicant::default(), Duration::from_secs(20)).await.expect("taken in");
    let thief = Credentials::new(joined.ca, joined.certificate, &key).expect("they belong together");

    let forged_for = |host: &'static str| {
        let unknown_uid = json!("00000000-0000-7000-8000-000000000000");
        let messages = vec![
            forged_report(&guest, generation, &json!(disk), 1),
            forged_report(&guest, generation, &json!(disk), 2),
            forged_report(&unknown_uid, 1, &unknown_uid, 3),
            // Each under the other's uid.
            forged_report(&json!(disk), 1, &guest, 4),
        ];
        (host, messages)
    };
    let (host, messages) = forged_for("thief");
    let end = send_as(&lab, &thief, host, messages).await;
    assert!(end.code() == Code::InvalidArgument && end.message().contains("second Hello"), "{end:?}");
    for (urn, before) in urns.iter().zip(&states) {
        assert_eq!(&version_and_status(&lab, urn).await, before, "{urn} is as it was");
    }
    let (host, messages) = forged_for("h1");
    let end = send_as(&lab, &thief, host, messages).await;
    assert_eq!(end.code(), Code::PermissionDenied, "{end:?}");
    for (urn, before) in urns.iter().zip(&states) {
        assert_eq!(&version_and_status(&lab, urn).await, before, "{urn} is as it was");
    }

    // The same report from the real host is accepted, which proves that the ignored one was valid.
    lab.kill_agent();
    let own = agent_credentials(&lab.agent.data_dir).expect("its keys");
    let end = send_as(&lab, &own, "h1", vec![forged_report(&guest, generation, &json!(disk), 1)]).await;
    assert!(end.message().contains("second Hello"), "{end:?}");
    let (_, status) = version_and_status(&lab, &instance("web")).await;
    assert!(status.to_string().contains("words of another host"), "{status}");
    lab.start_agent();
    lab.wait_until_active(&instance("web")).await;
}
