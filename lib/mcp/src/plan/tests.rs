use rempart_api::workflow::{Change, ChangeAction};

use super::*;

fn urn(kind: Kind) -> Urn {
    Urn::in_workspace(kind, "acme", "demo", "web")
}

fn arguments(action: &str, more: Value) -> PlanArgs {
    let mut arguments = more;
    (arguments["action"], arguments["kind"], arguments["name"]) = (json!(action), json!("vm"), json!("web"));
    serde_json::from_value(arguments).unwrap()
}

fn view(created_at: &str, version: u64) -> ResourceView {
    let metadata = rempart_api::Metadata {
        created_at: Some(serde_json::from_value(json!(created_at)).unwrap()),
        resource_version: Some(version),
        ..Default::default()
    };
    let spec = json!({ "sizeGB": 1 });
    ResourceView { labels: None, annotations: None, extensions: None, metadata, spec, status: None }
}

const CREATED: &str = "2026-01-01T00:00:00Z";

fn workflow_plan(action: &str, options: &Value, existing: Option<&ResourceView>) -> Plan {
    let urn = urn(Kind::Instance);
    let workflow = arguments(action, json!({ "options": options })).workflow(&urn).unwrap().unwrap();
    let mut dry_run = rempart_api::workflow::Plan::default();
    assert!(Plan::of_workflow(urn.clone(), workflow.clone(), &dry_run, existing).1.is_none());
    dry_run.id.push_str("dry-run");
    dry_run.changes.push(Change::new(ChangeAction::Update, urn.clone(), None));
    Plan::of_workflow(urn, workflow, &dry_run, existing).1.unwrap()
}

#[test]
fn plain_deletion_keeps_parts_and_takes_no_options() {
    let (urn, existing) = (urn(Kind::Instance), view(CREATED, 1));
    let delete = arguments("delete", json!({}));
    assert_eq!(delete.workflow(&urn), Ok(None));
    let (summary, plan) = Plan::new(delete, urn.clone(), "web", Some(&existing)).unwrap();
    assert!(summary.contains("volumes, NICs and addresses are kept"), "{summary}");
    assert!(matches!(plan.unwrap().step, Step::Delete));
    for (action, more, expected) in [
        ("delete", json!({ "options": { "dataVolumes": "all" } }), "use delete-with-parts"),
        ("stop", json!({ "options": { "force": true } }), "takes no options"),
        ("resize", json!({ "spec": { "sku": "large" } }), "takes options, not a spec"),
        ("reboot", json!({}), "unknown action \"reboot\""),
    ] {
        let error = arguments(action, more).workflow(&urn).unwrap_err();
        assert!(error.contains(expected), "{action}: {error}");
    }
}

#[test]
fn deletion_protection_survives_a_write_and_prevents_a_deletion() {
    let (urn, mut existing) = (urn(Kind::BlockStorage), view(CREATED, 1));
    existing.extensions =
        Some([(protection::DELETION_PROTECTION.to_owned(), protection::ON.to_owned())].into());
    let write = arguments("write", json!({ "spec": { "sizeGB": 2 } }));
    let plan = Plan::new(write, urn.clone(), "web", Some(&existing)).unwrap().1.unwrap();
    assert_eq!(plan.put_body().unwrap()["extensions"], json!(existing.extensions));
    assert_eq!(plan.version, Some(1), "protection that is turned on later invalidates the plan");
    let error = Plan::new(arguments("delete", json!({})), urn, "web", Some(&existing)).unwrap_err();
    assert!(error.contains("deletion protection"), "{error}");
}

#[test]
fn workflow_plan_is_bound_to_its_dry_run_and_resource() {
    let existing = view(CREATED, 1);
    let plan = workflow_plan("resize", &json!({ "sku": "large" }), Some(&existing));
    // A controller's plan id is the serialised plan.
    let plan: Plan = serde_json::from_value(json!(plan)).unwrap();
    assert!(matches!(&plan.step, Step::Workflow { dry_run_id, .. } if dry_run_id == "dry-run"), "{plan:?}");
    assert_eq!(plan.check(Some(&existing)), Ok(()));
    for other in [None, Some(view(CREATED, 2)), Some(view("2026-01-02T00:00:00Z", 1))] {
        assert!(plan.check(other.as_ref()).unwrap_err().contains("Plan the change again"));
    }
    let launch = workflow_plan("launch", &json!({ "image": "debian" }), None);
    assert!(launch.check(None).is_ok() && launch.check(Some(&existing)).is_err());
}

#[test]
fn user_data_of_a_workflow_can_be_replaced() {
    for action in ["launch", "rebuild"] {
        let mut plan = workflow_plan(action, &json!({ "userData": "hunter2" }), None);
        assert!(!format!("{plan:?}").contains("hunter2"));
        plan.user_data_mut().unwrap().clear();
        assert!(!json!(plan).to_string().contains("hunter2"));
        assert_eq!(workflow_plan(action, &json!({}), None).user_data_mut(), None);
    }
}

#[test]
fn assistant_neither_gets_nor_drops_a_secret() {
    for (kind, secret) in [
        (Kind::Instance, "userData"),
        (Kind::NotificationChannel, "signingSecret"),
        (Kind::NotificationChannel, "url"),
    ] {
        let stored = json!({ "metadata": rempart_api::Metadata::default(), "spec": { secret: "canary" } });
        assert_eq!(crate::for_language_model(stored.clone())["spec"], json!({}));
        let view: ResourceView = serde_json::from_value(stored).unwrap();
        let spec = if kind == Kind::Instance { json!({ "zone": "a" }) } else { json!({ "language": "fr" }) };
        let request =
            serde_json::from_value(json!({ "action": "write", "kind": "", "name": "", "spec": spec }))
                .unwrap();
        let (summary, plan) =
            Plan::new(request, Urn::in_tenant(kind, "acme", "one"), "one", Some(&view)).unwrap();
        let mut plan = plan.unwrap();
        assert!(!json!(plan).to_string().contains("canary") && !summary.contains(secret), "{summary}");
        plan.keep_secrets(Some(&view));
        assert_eq!(plan.put_body().unwrap()["spec"][secret], "canary");
    }
}
