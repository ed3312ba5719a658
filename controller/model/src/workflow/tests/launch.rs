use super::*;

#[test]
fn launch_creates_and_starts_everything_in_one_entry() {
    let mut world = World::for_workflows();
    let body = json!({"image": "debian-12", "dataVolumes": [{"name": "data", "sizeGB": 1}], "network": {"publicIp": true}});
    let planned = world.workflow(&instance("web"), "launch", body).unwrap();
    let expected = [
        "Create block-storage/web-boot",
        "Create block-storage/data",
        "Create network/default",
        "Create internet-gateway/default",
        "Create routing-table/default",
        "Create subnet/default",
        "Create security-group/default",
        "Create public-ip/web",
        "Create nic/web",
        "Create instance/web",
        "Start instance/web",
    ];
    assert_eq!(listed(&planned), expected);
    world.converge();
    assert_eq!(world.power_state(&instance("web")), "on");
    assert_eq!(world.get(&instance("web")).annotations["rempart.login-name"], "debian");
    assert_eq!(world.status(&volume("data"))["owner"], json!(instance("web")));
    assert_eq!(world.status(&volume("web-boot"))["sizeGB"], 2);
}

#[test]
fn web_ports_are_opened_by_one_group_beside_the_default_one() {
    let mut world = World::for_workflows();
    let (body, group) = (
        json!({"image": "debian-12", "allowWeb": true}),
        instance("a").sibling(Kind::SecurityGroup, "allow-web"),
    );
    for (name, warnings) in [("a", 0), ("b", 0), ("c", 1)] {
        if name == "c" {
            let rules = world.status(&group)["effectiveRules"].to_string();
            assert!(rules.contains(r#""from":80"#) && rules.contains(r#""from":443"#), "{rules}");
            world.updated(&group, json!({"rules": [{"direction": "ingress"}]}));
        }
        let planned = world.workflow(&instance(name), "launch", body.clone()).unwrap();
        assert_eq!(planned.warnings.iter().filter(|warning| warning.contains("allow-web")).count(), warnings);
        let nic = world.get(&instance(name).sibling(Kind::Nic, name)).clone();
        let groups: Vec<_> =
            world.state.targets(&nic, Kind::SecurityGroup).map(|urn| urn.name().to_owned()).collect();
        assert_eq!(groups, ["default", "allow-web"]);
    }
}

#[test]
fn refused_launch_names_the_cause() {
    let mut world = World::for_workflows();
    world.launched("taken", json!({}));
    set_quota(&mut world, json!({"publicIps": 0}));
    for (name, body, expected) in [
        ("web", json!({"image": "nope"}), "does not exist; available: debian-12"),
        ("web", json!({"image": "debian-12", "sku": "huge"}), "available: big, seca.dxs"),
        ("web", json!({"image": "debian-12", "sizeGB": 1}), "/sizeGB: must be at least 2 GB"),
        ("web", json!({"image": "debian-12", "snapshot": "s"}), "exactly one of"),
        (
            "web",
            json!({"image": "debian-12", "allowWeb": true, "network": {"none": true}}),
            "requires a network",
        ),
        ("web", json!({"image": "debian-12", "dataVolumes": [{"name": "../x"}]}), "/dataVolumes/0/name"),
        (
            "web",
            json!({"image": "debian-12", "sshKeys": ["-----BEGIN OPENSSH PRIVATE KEY-----"]}),
            "is a private key",
        ),
        ("web", json!({"image": "debian-12", "network": {"publicIp": true}}), "quota exceeded"),
        (
            "web",
            json!({"image": "debian-12", "network": {"securityGroups": ["nope"]}}),
            "nope does not exist",
        ),
        ("web", json!({"bootVolume": "taken-boot"}), "is attached to"),
        ("taken", json!({"image": "debian-12"}), "already exists"),
    ] {
        let refusal = world.plan(&instance(name), "launch", body).unwrap_err();
        assert!(refusal.detail.contains(expected), "{}", refusal.detail);
    }
}

#[test]
fn launch_warns_if_no_host_can_run_the_instance() {
    let mut world = World::for_workflows();
    world.created(&Urn::in_tenant(Kind::InstanceSku, "public", "huge"), json!({"vCPU": 2, "ram": 4000}));
    let mut warnings = |sku| {
        world.plan(&instance("web"), "launch", json!({"image": "debian-12", "sku": sku})).unwrap().warnings
    };
    assert!(warnings("huge")[0].contains("no host can currently run"));
    assert_eq!(warnings("big"), [""; 0]);
}

#[test]
fn repeated_launch_reuses_only_what_matches() {
    let mut world = World::for_workflows();
    let mut body = json!({"image": "debian-12", "userData": "#cloud-config", "network": {"publicIp": true}, "reuse": true});
    let web = world.launched("web", body.clone());
    assert!(world.workflow(&web, "launch", body.clone()).unwrap().batch.is_none());

    world.deleted(&web);
    world.converge();
    let without_address = json!({"image": "debian-12", "reuse": true});
    assert!(world.plan(&web, "launch", without_address).unwrap_err().detail.contains("has a public address"));
    let again = listed(&world.workflow(&web, "launch", body.clone()).unwrap());
    assert_eq!(again[..3], ["Reuse block-storage/web-boot", "Reuse public-ip/web", "Reuse nic/web"]);

    body["labels"] = json!({"tier": "db"});
    assert!(world.plan(&web, "launch", body.clone()).unwrap_err().detail.contains("request in labels"));
    body["userData"] = json!("#other");
    assert!(
        world.plan(&web, "launch", body).unwrap_err().detail.contains("differs from the request in userData")
    );
}

#[test]
fn default_network_is_omitted_without_quota_for_it() {
    let mut world = World::for_workflows();
    set_quota(&mut world, json!({"addresses": 0}));
    let planned = world.workflow(&instance("web"), "launch", json!({"image": "debian-12"})).unwrap();
    assert!(
        planned.warnings[0].contains("is created without a network: quota exceeded"),
        "{:?}",
        planned.warnings
    );
    assert!(world.is_gone(&network("default")));
    let explicit = json!({"image": "debian-12", "network": {"name": "default"}});
    assert_eq!(code(world.plan(&instance("other"), "launch", explicit)), Some(ErrorCode::QuotaExceeded));
}

#[test]
fn launch_copies_all_volumes_of_a_snapshot_or_backup() {
    let mut world = World::for_workflows();
    let db = world.launched("db", json!({"dataVolumes": [{"name": "db-data", "sizeGB": 1}]}));
    world.created(&in_workspace(Kind::Snapshot, "s"), json!({"instanceRef": "db"}));
    back_up(&mut world, "b", &db);
    for (name, body) in [("one", json!({"snapshot": "s"})), ("two", json!({"backup": "b"}))] {
        world.workflow(&instance(name), "launch", body).unwrap();
        assert_eq!(
            names(&world, &instance(name), Kind::BlockStorage),
            [format!("{name}-boot"), format!("{name}-data")]
        );
        assert_eq!(
            world.status(&volume(&format!("{name}-data")))["serial"],
            world.status(&volume("db-data"))["serial"]
        );
        assert_eq!(world.get(&instance(name)).annotations["rempart.login-name"], "debian");
        assert!(world.detail(&instance(name)).imported.is_none(), "it has an identity of its own");
    }
}

#[test]
fn stored_ssh_keys_are_copied_by_name() {
    let mut world = World::for_workflows();
    let key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAABAgMEBQYHCAkKCwwNDg8QERITFBUWFxgZGhscHR4f laptop";
    world.created(&Urn::in_tenant(Kind::SshKey, "t1", "laptop"), json!({"publicKey": format!("{key}\r\n")}));
    assign(&mut world, "seca.workspace-admin", "w1");
    let web = world.launched("web", json!({"sshKeyNames": ["laptop", "laptop"]}));
    assert_eq!(world.get(&web).spec.to_json()["sshKeys"], json!([key]));
    world.actor = "bob".into();
    let unknown =
        world.plan(&instance("other"), "launch", json!({"bootVolume": "x", "sshKeyNames": ["desk"]}));
    assert!(unknown.unwrap_err().detail.ends_with("available: laptop"));
}

#[test]
fn repeated_launch_adds_the_requested_protection() {
    let mut world = World::for_workflows();
    world.launched("web", json!({}));
    let web = world.launched("web", json!({"reuse": true, "deletionProtection": true}));
    assert!(world.get(&web).is_protected() && world.get(&volume("web-boot")).is_protected());
}
