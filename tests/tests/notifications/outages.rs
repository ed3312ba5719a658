//! Tests the notifications of backups and of a dead host, with a real agent. The controller's clock skips the waiting.

use rempart_api::{Kind, Timestamp, Urn};
use rempart_tests::{Lab, ShiftedClock, create_backup_target};
use serde_json::json;

use super::receivers::{Receivers, WEBHOOK_ADDRESS};

const MINUTE_MS: i64 = 60_000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refused_and_missing_backups_and_a_dead_host_are_reported() {
    let receivers = Receivers::start(WEBHOOK_ADDRESS).await;
    let clock = ShiftedClock::at(ShiftedClock::real_time());
    let be_ahead = |minutes| {
        clock.set(Timestamp::from_unix_ms(ShiftedClock::real_time().unix_ms() + minutes * MINUTE_MS))
    };
    let mut lab = Lab::open(1).await;
    lab.cluster.environment.extend(receivers.settings().into_iter().chain(clock.environment()));
    lab.cluster.take(1).terminate();
    lab.cluster.start_controller(1).expect("it starts");
    lab.cluster.ready(1).await.expect("it is ready");
    receivers.subscribe(&lab.alice).await;
    receivers.subscribe_by_mail(&lab.cluster, &lab.alice).await;

    let _target = create_backup_target(&lab.operator, "main").await;
    let web = lab.create("web", json!({})).await;
    lab.wait_until_active(&web).await;
    let full = json!({ "spec": { "owners": ["alice"], "quota": { "storageGB": 1 } } });
    lab.operator.put(&Urn::global(Kind::Tenant, "acme"), &full).await.expect("a full quota");
    let schedule = Urn::in_workspace(Kind::BackupSchedule, "acme", "w", "hourly");
    lab.alice.put(&schedule, &json!({ "spec": { "everyHours": 1 } })).await.expect("a schedule");
    let refused = receivers.event("backup.refused").await;
    assert!(refused.contains("hourly") && refused.contains("quota"), "{refused}");
    assert!(!receivers.log().contains("backup.missing"));

    be_ahead(150);
    let missing = receivers.event("backup.missing").await;
    assert!(missing.contains("/workspaces/w/"), "{missing}");

    lab.cut_host_power();
    lab.wait_for_host("to be unreachable", |status| status["reachable"] == false).await;
    assert!(!receivers.log().contains("failover."));
    be_ahead(160);
    assert!(receivers.event("failover.host-unreachable").await.contains("instances/web"));
    let mails = receivers.received("ops@example.eu", 4).await;
    assert!(mails.iter().all(|mail| !mail["body"].to_string().contains("h1")), "{mails:?}");
}
