use super::*;

fn urn(kind: Kind, name: &str) -> Urn {
    Urn::in_workspace(kind, "acme", "demo", name)
}

fn parsed(action: &str, options: &Value) -> Result<Workflow, String> {
    parse(action, Kind::Instance, Some(options)).expect("a workflow's action")
}

fn dry_run(changes: &[(ChangeAction, Kind, &str, Option<api::KeepReason>)]) -> api::Plan {
    let mut plan = api::Plan::default();
    let changes = changes.iter();
    plan.changes
        .extend(changes.map(|&(action, kind, name, reason)| Change::new(action, urn(kind, name), reason)));
    plan
}

#[test]
fn every_workflow_is_an_action_whose_schema_matches_its_parser() {
    let schema = options_schema();
    let alternatives = schema["anyOf"].as_array().unwrap();
    for (name, kinds) in Workflow::table().iter().map(|row| (row.name, row.kinds)).filter(|(name, kinds)| {
        !["checkpoint-upload", "edit-routes", "rescue", "unrescue"].contains(name)
            && !matches!(
                kinds,
                [Kind::ModelEndpoint
                    | Kind::LoadBalancer
                    | Kind::NatGateway
                    | Kind::NotificationChannel
                    | Kind::ObjectStorageAccount
                    | Kind::WorkspaceKey]
            )
    }) {
        let action = action_name(name);
        let alternative = alternatives.iter().find(|one| one["title"] == action).expect(action);
        let error = parse(action, kinds[0], Some(&json!({ "typo": 1 }))).unwrap().unwrap_err();
        assert!(error.contains("unknown field `typo`"), "{error}");
        for (field, _) in alternative["properties"].as_object().into_iter().flatten() {
            assert!(error.contains(&format!("`{field}`")), "{action} lacks {field}: {error}");
        }
    }
    assert!(parse("delete", Kind::Instance, None).is_none(), "the plain deletion is not a workflow");
}

#[test]
fn schemas_are_self_contained_and_the_tool_list_is_short() {
    let launch = &options_schema()["anyOf"][0]["properties"];
    assert_eq!(launch["sshKeyNames"]["items"]["type"], "string");
    assert_eq!(launch["userData"]["type"], "string");
    assert_eq!(launch["network"]["properties"]["publicIp"]["type"], "boolean");
    let tools = crate::tools::tools(true).to_string();
    assert!(!tools.contains("$ref") && !tools.contains("\"null\""), "{tools}");
    assert!(tools.len() < 13_000, "{} bytes: {tools}", tools.len());
}

#[test]
fn invalid_requests_are_refused_without_their_user_data() {
    let wrong_kind = parse(DELETE_WITH_PARTS, Kind::BlockStorage, None).unwrap().unwrap_err();
    assert_eq!(
        wrong_kind,
        "delete-with-parts requires the kind instance or network or workspace or load-balancer or nat-gateway, not volume"
    );
    assert!(parsed("resize", &json!({})).unwrap_err().contains("missing field `sku`"));
    for options in [
        json!(r#"{"userData": "hunter2"}"#),
        json!({ "userdata": "hunter2" }),
        json!({ "userData": { "password": "hunter2" } }),
        json!({ "userData": ["hunter2"] }),
    ] {
        let error = parsed("launch", &options).unwrap_err();
        assert!(!error.contains("hunter2"), "{error}");
    }
}

#[test]
fn move_without_a_target_says_that_it_detaches() {
    let text = |options| {
        describe(
            &urn(Kind::PublicIp, "www"),
            &Workflow::Move(serde_json::from_value(options).unwrap()),
            &dry_run(&[]),
        )
    };
    assert!(text(json!({})).contains("detaches") && !text(json!({ "instance": "web" })).contains("detaches"));
}

#[test]
fn rebuild_shows_data_loss_restart_and_warnings_but_no_user_data() {
    let workflow = parsed("rebuild", &json!({ "sshKeyNames": ["laptop"], "userData": "hunter2" })).unwrap();
    let mut plan = dry_run(&[
        (ChangeAction::Create, Kind::BlockStorage, "web-boot-2", None),
        (ChangeAction::Update, Kind::Instance, "web", None),
        (ChangeAction::Restart, Kind::Instance, "web", None),
        (ChangeAction::Delete, Kind::BlockStorage, "web-boot", None),
    ]);
    plan.warnings.push("the image has no cloud-init".to_owned());
    let expected = r#"Plan for instance "web" in acme/demo: rebuild; sshKeyNames: ["laptop"]; userData is set.
- create volume "web-boot-2" in acme/demo
- change instance "web" in acme/demo
- shut down instance "web" in acme/demo and start it again; its services are unavailable in between
- delete volume "web-boot" in acme/demo; its data is permanently lost
Deletions cannot be undone.
Warning: the image has no cloud-init"#;
    assert_eq!(describe(&urn(Kind::Instance, "web"), &workflow, &plan), expected);
}

#[test]
fn deletion_shows_kept_parts_with_their_reason() {
    let workflow = parse(DELETE_WITH_PARTS, Kind::Instance, None).unwrap().unwrap();
    let plan = dry_run(&[
        (ChangeAction::Delete, Kind::Instance, "web", None),
        (ChangeAction::Delete, Kind::PublicIp, "web", None),
        (ChangeAction::Keep, Kind::BlockStorage, "data", Some(api::KeepReason::Protected)),
    ]);
    let expected = r#"Plan for instance "web" in acme/demo: delete-with-parts.
- delete instance "web" in acme/demo
- delete public-ip "web" in acme/demo; its address is released
- keep volume "data" in acme/demo, because it has deletion protection
Deletions cannot be undone."#;
    assert_eq!(describe(&urn(Kind::Instance, "web"), &workflow, &plan), expected);
}

#[test]
fn launch_that_only_reuses_has_nothing_to_do() {
    let workflow = parsed("launch", &json!({ "image": "debian", "reuse": true })).unwrap();
    let plan = dry_run(&[(ChangeAction::Reuse, Kind::Instance, "web", None)]);
    let expected = r#"Plan for instance "web" in acme/demo: launch; image: "debian"; reuse: true.
- use the existing instance "web" in acme/demo
There is nothing to do."#;
    assert_eq!(describe(&urn(Kind::Instance, "web"), &workflow, &plan), expected);
}
