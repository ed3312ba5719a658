//! Tests a real host's lifecycle from the operator's side: cordoned, occupied, emptied and removed.

use rempart_tests::{Lab, lab_host};
use serde_json::{Value, json};

/// Returns the API's reason for refusing to remove the host.
async fn removal_refusal(lab: &Lab) -> String {
    lab.operator.delete(&lab_host()).await.expect_err("something is bound to it").to_string()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cordoned_host_is_removed_only_when_empty() {
    let mut lab = Lab::open(1).await;
    let first = lab.create("first", json!({})).await;
    lab.wait_until_active(&first).await;

    lab.operator.act(&lab_host(), "cordon").await.expect("accepted");
    let host = lab.wait_for_host("to be cordoned", |status| status["hostState"] == "cordoned").await;
    let allocated = json!({ "vcpus": 1, "memoryMiB": 1024, "diskMiB": 1024 });
    assert_eq!((&host["allocated"], &host["instances"]), (&allocated, &json!(1)), "{host}");
    assert_eq!(host["allocatable"]["diskMiB"], 1_000_000, "the lab's capacity must not depend on free space");
    let second = lab.create("second", json!({})).await;
    let message = |status: &Value| status["conditions"][0]["message"].as_str().unwrap_or_default().to_owned();
    let pending = lab.wait_for_status(&second, "to wait", |status| status["state"] == "pending").await;
    assert!(message(&pending).contains("1 cordoned"), "{pending}");
    assert!(removal_refusal(&lab).await.contains("still has 1 instance and 1 volume;"));

    lab.operator.act(&lab_host(), "uncordon").await.expect("accepted");
    lab.wait_until_active(&second).await;
    lab.delete("first").await;
    assert!(removal_refusal(&lab).await.contains("instance"));
    lab.delete("second").await;

    // A host that never comes back can be removed once nothing is bound to it.
    lab.kill_agent();
    lab.wait_for_host("to be missed", |status| status["reachable"] == false).await;
    lab.operator.delete(&lab_host()).await.expect("it is empty");
    let answer = lab.operator.get(&lab_host()).await.expect_err("the host is deleted");
    assert_eq!(answer.status(), Some(404));
}
