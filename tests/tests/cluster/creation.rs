//! Tests `if-none-match: *`: concurrent create-only requests at any controllers create a resource exactly once.

use rempart_api::{Kind, ProblemType, StringMap};
use rempart_model::Spec;
use rempart_proto::raft::v1::Payload;
use rempart_proto::raft::v1::leader_client::LeaderClient;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use uuid::Uuid;

use crate::cluster::fixture::{Fixture, channel, volume, volume_body, workspace};

/// The number of contended names.
const NAMES: usize = 20;
/// The number of callers per name, spread over the controllers.
const CALLERS: usize = 6;

/// All callers but one learn that the resource exists, and change nothing.
pub(crate) async fn concurrent_creates_have_one_winner(bench: &Fixture) {
    let mut creates = JoinSet::new();
    for caller in 0..CALLERS {
        let client = bench.cluster.client(1 + caller % 3, "alice").expect("a client");
        creates.spawn(async move {
            let mut created = Vec::new();
            for name in 0..NAMES {
                let body = volume_body(&format!("by-{caller}"));
                match client.create(&volume(&format!("only-{name}")), &body).await {
                    Ok(_) => created.push((name, caller)),
                    Err(error) => {
                        let class = error.problem().map(|problem| problem.class);
                        assert_eq!(class, Some(ProblemType::PreconditionFailed), "{error}");
                    }
                }
            }
            created
        });
    }
    let mut created: Vec<(usize, usize)> = creates.join_all().await.into_iter().flatten().collect();
    created.sort_unstable();
    assert_eq!(created.iter().map(|(name, _)| *name).collect::<Vec<_>>(), (0..NAMES).collect::<Vec<_>>());
    let alice = bench.caller("alice");
    for (name, caller) in created {
        let response = alice.get(1, &volume(&format!("only-{name}"))).await.expect("an answer");
        assert_eq!(
            (response.version(), &response.body["annotations"]["mark"]),
            (1, &json!(format!("by-{caller}")))
        );
    }
}

/// A controller that missed the leader's response and retries gets the original result, not a conflict.
pub(crate) async fn retried_create_gets_the_original_response(bench: &Fixture) {
    let (leader, urn, id) = (bench.leader().await, workspace("tried-again"), Uuid::now_v7());
    let spec = Spec::parse(Kind::Workspace, &json!({})).expect("a spec");
    let empty = StringMap::new();
    let body = json!({ "labels": empty, "annotations": empty, "extensions": empty, "spec": spec });
    let create = async |id: Uuid, again_since: Option<u64>| {
        let request = json!({
            "id": id,
            "caller": { "subject": "alice" },
            "call": { "Create": { "urn": urn, "body": body } },
            "again_since": again_since,
        });
        let mut peer = LeaderClient::new(channel(&bench.cluster.layout, leader));
        let answer = peer.execute(Payload { bytes: request.to_string().into() }).await.expect("an answer");
        serde_json::from_slice::<Value>(&answer.into_inner().bytes).expect("JSON")
    };
    assert_eq!(create(id, None).await["Ok"]["Resource"]["created"], true);
    assert_eq!(create(id, Some(1)).await["Ok"]["Resource"]["created"], true, "the same request");
    assert_eq!(create(id, None).await["Ok"]["Resource"]["created"], true, "the same request");
    let another = create(Uuid::now_v7(), None).await;
    assert_eq!(another["Err"]["Refused"]["class"], "preconditionFailed", "{another}");
}
