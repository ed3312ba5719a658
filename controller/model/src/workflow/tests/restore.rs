use super::*;
use crate::core::object::Detail;

fn rule(peer: &str) -> Value {
    json!({"direction": "ingress", "protocol": "tcp", "ports": {"from": 5432}, "sourceRef": [peer]})
}

/// Instance `db` in network `back` and group `db`, with backup `b`.
fn backed_up() -> (World, Urn) {
    let mut world = World::for_workflows();
    world.workflow(&network("back"), "create-network", json!({})).unwrap();
    world.created(&group("app"), json!({}));
    let rules = [rule("10.9.0.0/16"), rule("security-groups/db"), rule("security-groups/app")];
    world.created(&group("db"), json!({"rules": rules}));
    let body = json!({
        "labels": {"tier": "db"}, "antiAffinityGroup": "db", "dataVolumes": [{"name": "db-data", "sizeGB": 1}],
        "network": {"name": "back", "securityGroups": ["db"], "publicIp": true},
    });
    let db = world.launched("db", body);
    back_up(&mut world, "b", &db);
    (world, db)
}

/// Returns what the guest and its peers see of an instance.
fn identity(world: &World, urn: &Urn) -> Value {
    let object = world.get(urn);
    let status = |kind, field: &str| -> Vec<Value> {
        world.state.targets(object, kind).map(|part| world.status(&part)[field].clone()).collect()
    };
    json!({
        "labels": *object.labels, "antiAffinity": object.spec.to_json()["antiAffinityGroup"], "serials": status(Kind::BlockStorage, "serial"),
        "addresses": status(Kind::Nic, "addresses"), "macs": status(Kind::Nic, "macAddress"),
        "instanceId": world.detail(urn).instance_id(object.uid),
    })
}

fn rules(world: &World, nic: &Urn) -> Value {
    let groups = world.state.linked(world.get(nic), Kind::SecurityGroup);
    json!(groups.flat_map(|group| world.state.flattened_rules(group)).collect::<Vec<_>>())
}

#[test]
fn restored_instance_is_rebuilt_from_the_original_image() {
    let (mut world, _) = backed_up();
    let copy = instance("copy");
    world.workflow(&copy, "restore", json!({"backup": "b"})).unwrap();
    world.workflow(&copy, "rebuild", json!({})).unwrap();
    assert_eq!(names(&world, &volume("copy-boot-2"), Kind::Image), ["debian-12"]);
}

#[test]
fn restored_instance_is_the_same_instance() {
    let (mut world, db) = backed_up();
    let (before, address) = (identity(&world, &db), world.status(&public_ip("db"))["ipAddress"].clone());
    world.workflow(&db, "delete", json!({})).unwrap();
    world.converge();
    let planned = world.workflow(&db, "restore", json!({"backup": "b"})).unwrap();
    assert_eq!((identity(&world, &db), planned.warnings), (before, Vec::new()));
    assert_eq!(names(&world, &nic("db"), Kind::SecurityGroup), ["db"]);
    assert_eq!(world.status(&public_ip("db"))["ipAddress"], address);
    assert!(world.is_gone(&group("default")));
}

#[test]
fn parts_left_by_a_plain_deletion_are_not_in_the_way() {
    let (mut world, db) = backed_up();
    let before = identity(&world, &db);
    world.deleted(&db);
    world.converge();
    world.workflow(&db, "restore", json!({"backup": "b"})).unwrap();
    assert_eq!(identity(&world, &db), before);
    assert_eq!(names(&world, &db, Kind::BlockStorage), ["db-boot-2", "db-data-2"]);
}

#[test]
fn copy_beside_the_original_gets_its_own_addresses_and_instance_id() {
    let (mut world, db) = backed_up();
    let planned = world.workflow(&instance("copy"), "restore", json!({"backup": "b"})).unwrap();
    let (original, copy) = (identity(&world, &db), identity(&world, &instance("copy")));
    assert!(["addresses", "macs", "instanceId"].iter().all(|field| original[field] != copy[field]));
    assert_eq!(original["serials"], copy["serials"]);
    // The third warning is for the anti-affinity group, because the original occupies the only host.
    assert!(
        names(&world, &nic("copy"), Kind::PublicIp).is_empty() && planned.warnings.len() == 3,
        "{:?}",
        planned.warnings
    );
}

#[test]
fn namesake_of_a_lost_group_is_not_trusted() {
    let (mut world, db) = backed_up();
    let before = rules(&world, &nic("db")).to_string();
    world.workflow(&db, "delete", json!({})).unwrap();
    world.converge();
    world.deleted(&group("db"));
    world.created(&group("db"), json!({"rules": [{"direction": "ingress"}]}));
    world.workflow(&db, "restore", json!({"backup": "b"})).unwrap();
    assert_eq!(names(&world, &nic("db"), Kind::SecurityGroup), ["db-db"]);
    assert_eq!(
        rules(&world, &nic("db")).to_string(),
        before.replace("security-groups/db", "security-groups/db-db")
    );
}

#[test]
fn other_workspace_gets_the_network_and_no_wider_rules() {
    let (mut world, db) = backed_up();
    world.created(&workspace("w2"), json!({}));
    let there = |kind, name| Urn::in_workspace(kind, "t1", "w2", name);
    world.created(&there(Kind::SecurityGroup, "app"), json!({}));
    let body = json!({"backup": "b", "backupWorkspace": "w1"});
    let planned = world.workflow(&there(Kind::Instance, "db"), "restore", body).unwrap();
    assert_eq!(identity(&world, &there(Kind::Instance, "db")), identity(&world, &db));
    let peers: Vec<_> = rules(&world, &there(Kind::Nic, "db"))
        .as_array()
        .unwrap()
        .iter()
        .map(|rule| rule["sourceRef"].clone())
        .collect();
    assert_eq!(
        peers,
        [json!([{"resource": "10.9.0.0/16"}]), json!([{"resource": there(Kind::SecurityGroup, "db")}])]
    );
    assert!(planned.warnings[0].contains("do not exist here (app)"), "{:?}", planned.warnings);
    assert!(world.delete(&in_workspace(Kind::Backup, "b")).unwrap_err().detail.contains("will be restored"));
}

#[test]
fn viewer_cannot_copy_a_backup_into_their_own_workspace() {
    let (mut world, _) = backed_up();
    world.created(&workspace("w2"), json!({}));
    assign(&mut world, "seca.workspace-viewer", "w1");
    assign(&mut world, "seca.workspace-admin", "w2");
    world.actor = "bob".into();
    let body = json!({"backup": "b", "backupWorkspace": "w1"});
    assert_eq!(
        code(world.plan(&Urn::in_workspace(Kind::Instance, "t1", "w2", "db"), "restore", body)),
        Some(ErrorCode::PermissionDenied)
    );
    let mut put = world.put_command(&Urn::in_workspace(Kind::BlockStorage, "t1", "w2", "v"), volume_spec(2));
    put.extensions.insert(rempart_api::backup::RESTORED_FROM.to_owned(), "w1:b/db-boot".to_owned());
    assert_eq!(
        world.apply(crate::Command::Put(Box::new(put))).unwrap_err().code,
        Some(ErrorCode::PermissionDenied)
    );
}

#[test]
fn backup_without_settings_restores_into_a_closed_group() {
    let (mut world, _) = backed_up();
    let mut backup = world.get(&in_workspace(Kind::Backup, "b")).clone();
    if let Detail::Backup(detail) = &mut backup.detail {
        detail.settings = None;
    }
    world.state.insert(backup.into());
    let planned = world.workflow(&instance("old"), "restore", json!({"backup": "b"})).unwrap();
    assert_eq!(rules(&world, &nic("old")), json!([]));
    assert!(planned.warnings[0].contains("allows no traffic"), "{:?}", planned.warnings);
}

#[test]
fn restore_opens_nothing_that_was_closed() {
    let (mut world, db) = backed_up();
    let gateway = |workspace, name| Urn::in_workspace(Kind::InternetGateway, "t1", workspace, name);
    world.updated(&gateway("w1", "back"), json!({"egressOnly": true}));
    world.created(&gateway("w1", "old"), json!({}));
    world.updated(
        &group("db"),
        json!({"rules": [rule("internet-gateways/old"), rule("security-groups/app")]}),
    );
    world.deleted(&gateway("w1", "old"));
    let groups = json!({"subnetRef": "networks/back/subnets/back", "securityGroupRefs": ["db", "app"]});
    world.updated(&nic("db"), groups);
    back_up(&mut world, "later", &db);

    world.created(&workspace("w2"), json!({}));
    world.created(&gateway("w2", "default"), json!({}));
    let there = |kind, name| Urn::in_workspace(kind, "t1", "w2", name);
    let planned = world
        .workflow(
            &there(Kind::Instance, "db"),
            "restore",
            json!({"backup": "later", "backupWorkspace": "w1"}),
        )
        .unwrap();
    assert_eq!(planned.warnings, Vec::<String>::new());
    assert_eq!(world.get(&gateway("w2", "back")).spec.to_json(), json!({"egressOnly": true}));
    let rules = rules(&world, &there(Kind::Nic, "db"));
    assert_eq!(rules.as_array().map(Vec::len), Some(1));
    assert_eq!(rules[0]["sourceRef"][0]["resource"], json!(there(Kind::SecurityGroup, "app")));
}

#[test]
fn instance_returns_to_its_provider_network_while_that_is_offered() {
    let mut world = World::for_workflows();
    world.add_office();
    world.report_link("h1", None);
    let db = world.launched("db", json!({"network": {"name": "office", "addresses": ["192.0.2.7"]}}));
    back_up(&mut world, "b", &db);
    let restore = |world: &mut World, body: Value| {
        let warnings = world.workflow(&instance("copy"), "restore", body).unwrap().warnings;
        let Detail::Nic(detail) = world.get(&nic("copy")).detail.clone() else { unreachable!() };
        world.converge();
        world.workflow(&instance("copy"), "delete", json!({})).unwrap();
        world.converge();
        (detail.provider_network.is_some(), detail.addresses[0].to_string(), format!("{warnings:?}"))
    };
    // The original still has its address.
    assert_eq!(restore(&mut world, json!({"backup": "b"})).1, "192.0.2.100");
    assert_eq!(
        restore(&mut world, json!({"backup": "b", "network": {"addresses": ["192.0.2.8"]}})).1,
        "192.0.2.8"
    );
    for urn in [db, network("office")] {
        world.workflow(&urn, "delete", json!({})).unwrap();
        world.converge();
    }
    let (is_bridged, address, _) = restore(&mut world, json!({"backup": "b"}));
    assert!(is_bridged && address == "192.0.2.7", "{address}");

    world.workflow(&network("office"), "delete", json!({})).unwrap();
    world.deleted(&office());
    let (is_bridged, _, warnings) = restore(&mut world, json!({"backup": "b"}));
    assert!(!is_bridged && warnings.contains("is not connected to the site"), "{warnings}");
}
