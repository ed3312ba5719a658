use serde_json::json;

use super::*;
use crate::Kind;
use crate::client::tests::{MockServer, problem};

fn view(state: &str, power: &str, reason: &str, message: &str) -> serde_json::Value {
    json!({
        "metadata": {
            "name": "x", "apiVersion": "v1", "kind": "k", "provider": "p", "resource": "r", "ref": "f", "verb": "GET",
        },
        "spec": {},
        "status": {
            "state": state, "powerState": power,
            "conditions": [
                { "state": state, "lastTransitionAt": "2026-11-23T20:05:12Z", "reason": reason, "message": message },
            ],
        },
    })
}

/// Returns `reached`, or the progress or obstacle as text.
fn evaluated(view: Option<serde_json::Value>, goal: Goal) -> Result<String, String> {
    let view: Option<ResourceView> = view.map(|view| serde_json::from_value(view).unwrap());
    match evaluate(view.as_ref(), goal) {
        Ok(now) => Ok(now.map_or("reached".to_owned(), |now| now.to_string())),
        Err(blocker) => Err(blocker.to_string()),
    }
}

#[test]
fn goal_is_reached_pending_or_unreachable() {
    let shows = |text: &str| Ok(text.to_owned());
    let fails = |text: &str| Err(text.to_owned());
    let on = Goal::Power(PowerState::On);
    for (view, goal, expected) in [
        (Some(view("active", "off", "", "")), Goal::Active, shows("reached")),
        (Some(view("pending", "off", "NoHost", "No host.")), Goal::Active, shows("pending. No host.")),
        (Some(view("error", "off", "X", "It broke.")), Goal::Active, fails("has failed: It broke.")),
        (None, Goal::Active, fails("was deleted in the meantime")),
        (None, Goal::Gone, shows("reached")),
        (Some(view("deleting", "off", "AwaitingDestruction", "")), Goal::Gone, shows("reached")),
        (Some(view("deleting", "off", "", "")), Goal::Gone, shows("deleting")),
        (Some(view("error", "off", "", "Held.")), Goal::Gone, fails("cannot be removed: Held.")),
        (Some(view("deleting", "off", "", "")), Goal::Active, fails("is being deleted")),
        (Some(view("active", "on", "", "")), on, shows("reached")),
        (Some(view("updating", "on", "", "")), on, shows("updating")),
        (Some(view("active", "off", "Returning", "Back soon.")), on, shows("active. Back soon.")),
        (
            Some(view("active", "off", "GuestCrashed", "It crashed.")),
            on,
            fails("did not stay powered on: It crashed."),
        ),
        (Some(view("active", "off", "", "")), Goal::Power(PowerState::Off), shows("reached")),
    ] {
        assert_eq!(evaluated(view.clone(), goal), expected, "{goal:?}: {view:?}");
    }
}

fn instance() -> Urn {
    Urn::in_workspace(Kind::Instance, "acme", "w", "x")
}

#[tokio::test]
async fn progress_is_reported_until_the_goal_is_reached() {
    let creating = || (200, view("creating", "off", "Preparing", "Creating its volumes."));
    // An older server has no events route, so the client polls.
    let active = (200, view("active", "off", "", ""));
    let server = MockServer::start(vec![creating(), problem(404), problem(503), active]).await;
    let mut reported = Vec::new();
    let reached =
        server.client().wait_until(&instance(), Goal::Active, None, |now| reported.push(now.clone())).await;
    assert!(reached.unwrap().is_some());
    let state = Progress::State {
        state: Phase::Creating,
        reason: Some("Preparing".to_owned()),
        message: Some("Creating its volumes.".to_owned()),
    };
    assert_eq!(reported, [state, Progress::NoAnswer]);
}

#[tokio::test]
async fn timeout_expires_only_after_one_poll() {
    let server = MockServer::start(vec![(200, view("creating", "off", "", "Soon."))]).await;
    let timed_out = server.client().wait_until(&instance(), Goal::Active, Some(Duration::ZERO), |_| {}).await;
    let message = timed_out.unwrap_err().to_string();
    assert!(
        message.starts_with("timed out waiting for ") && message.ends_with(" after 0 s: creating. Soon."),
        "{message}"
    );
}

#[tokio::test]
async fn permanent_error_ends_the_wait() {
    let server = MockServer::start(vec![problem(403)]).await;
    let refused = server.client().wait_until(&instance(), Goal::Gone, None, |_| {}).await;
    assert!(matches!(refused, Err(WaitError::Client(error)) if error.status() == Some(403)));
}
