use rempart_api::Timestamp;
use rempart_api::failover::FenceHold;

use super::*;
use crate::plumbing::host_status::failover::summary;

fn item(name: &str, blocked: Option<&str>) -> FailoverItem {
    FailoverItem {
        resource: Urn::in_workspace(Kind::Instance, "acme", "shop", name).to_string(),
        automatic: false,
        blocked: blocked.map(str::to_owned),
        blocked_id: None,
        local_volumes: Vec::new(),
    }
}

fn recovering(remaining: Vec<FailoverItem>) -> FailoverStatus {
    FailoverStatus {
        state: FenceState::Fenced,
        since: None,
        hold: None,
        blocklisted: vec![[192, 0, 2, 1].into()],
        powering_off: false,
        confirmed_by: Some("olga".to_owned()),
        recovering: true,
        evicted: 0,
        remaining,
    }
}

#[test]
fn losses_name_each_local_volume_with_the_age_of_its_backup() {
    let at = Timestamp::from_unix_ms(0);
    let volume = |name: &str, backed_up_at| LocalVolume { name: name.to_owned(), backed_up_at };
    let db = FailoverItem {
        local_volumes: vec![volume("boot", Some(at)), volume("data", None)],
        ..item("db", None)
    };
    assert_eq!(
        losses(&recovering(vec![item("web", None), db]), 3 * 3_600_000),
        format!(
            "instance \"web\" in acme/shop: loses no data\n\
             instance \"db\" in acme/shop: volume \"boot\" loses all changes since its backup of {at} (3h ago); \
             volume \"data\" has no verified backup and loses ALL its data\n\
             A recovery also deletes the snapshots of these local volumes.\n"
        )
    );
}

#[test]
fn wait_ends_once_only_blocked_resources_are_left() {
    let progress = |remaining| recovery_progress("h1", Some(recovering(remaining))).ok();
    let blocked = item("db", Some("no\u{1b} memory"));
    assert_eq!(
        progress(vec![blocked.clone(), item("web", None)]),
        Some(ControlFlow::Continue("2 left".to_owned()))
    );
    assert_eq!(progress(vec![blocked.clone()]), Some(ControlFlow::Break(vec![blocked.clone()])));
    assert_eq!(progress(Vec::new()), Some(ControlFlow::Break(Vec::new())));
    assert_eq!(describe_item(&blocked), "instance \"db\" in acme/shop is blocked: no\u{fffd} memory");
}

#[test]
fn returned_host_does_not_count_as_recovered() {
    let lifting = FailoverStatus { state: FenceState::Lifting, ..recovering(Vec::new()) };
    assert!(recovery_progress("h1", Some(lifting)).is_err());
    assert!(recovery_progress("h1", None).is_err());
}

#[test]
fn summary_gives_the_proofs_or_the_reason_for_waiting() {
    let mut failover = recovering(Vec::new());
    assert_eq!(summary(&failover), "fenced; on Ceph's blocklist as 192.0.2.1; confirmed off by olga");
    (failover.state, failover.hold) = (FenceState::Unfenced, Some(FenceHold::ManyHostsSilent));
    assert_eq!(summary(&failover), "not fenced, because many hosts fell silent together");
}
