use rempart_api::Kind;
use serde_json::json;

use crate::{Spec, SpecErrorKind};

fn check(kind: Kind, spec: serde_json::Value, expected: &str) {
    assert_eq!(Spec::parse(kind, &spec).unwrap_err().to_string(), expected);
}

#[test]
fn errors_give_pointer_and_json_type() {
    let volume = |size: serde_json::Value| json!({ "sizeGB": size, "skuRef": "skus/x" });
    let prefix = "/spec/sizeGB: must be an integer between 1 and 1000000; got";
    for (text, hint) in [
        ("5", "; write 5 without quotes"),
        ("10GB", "; write 10 without the unit, which is part of the field name"),
        ("10 gib", "; write 10 without the unit, which is part of the field name"),
        ("2TB", ""),
        ("512MB", ""),
        ("1.5GB", ""),
        ("ten", ""),
    ] {
        check(Kind::BlockStorage, volume(json!(text)), &format!("{prefix} a string{hint}"));
    }
    check(Kind::BlockStorage, volume(json!(1.5)), &format!("{prefix} 1.5"));
    check(Kind::BlockStorage, volume(json!(-1)), &format!("{prefix} -1"));
    check(Kind::BlockStorage, volume(json!(99_999_999_999_u64)), &format!("{prefix} 99999999999"));
    check(Kind::BlockStorage, volume(json!(null)), "/spec/sizeGB: is required");
    check(Kind::BlockStorage, volume(json!([5])), &format!("{prefix} a list"));
    check(Kind::BlockStorage, json!({ "skuRef": "skus/x" }), "/spec/sizeGB: is required");
    check(Kind::BlockStorage, json!([5, "skus/x"]), "/spec: must be an object; got a list");
    check(Kind::BlockStorage, json!("x"), "/spec: must be an object; got a string");
}

#[test]
fn reference_and_enum_errors_list_accepted_forms() {
    let reference = "must be a resource name or path, or an object with one in \"resource\"";
    for (bad, rendered) in [(json!(5), "5"), (json!(["x", null, null, null, null]), "a list")] {
        let spec = json!({ "sizeGB": 5, "skuRef": bad });
        check(Kind::BlockStorage, spec, &format!("/spec/skuRef: {reference}; got {rendered}"));
    }
    for (bad, field) in
        [(json!({ "resource": 5 }), "resource"), (json!({ "resource": "x", "tenant": 5 }), "tenant")]
    {
        let spec = json!({ "sizeGB": 5, "skuRef": bad });
        check(Kind::BlockStorage, spec, &format!("/spec/skuRef/{field}: must be a string; got 5"));
    }
    for incomplete in [json!({}), json!({ "name": "x" }), json!({ "resource": null })] {
        let spec = json!({ "sizeGB": 5, "skuRef": incomplete });
        check(Kind::BlockStorage, spec, "/spec/skuRef/resource: is required");
    }
    let image = json!({ "blockStorageRef": "x", "cpuArchitecture": "vax, expected u8" });
    let error = Spec::parse(Kind::Image, &image).unwrap_err().to_string();
    assert!(error.starts_with("/spec/cpuArchitecture: must be \"amd64\" or \"arm64\""), "{error}");
    assert!(error.ends_with("; got \"vax, expected u8\""), "{error}");
}

/// SECA: 400 for another type, 422 for a value that is not allowed.
#[test]
fn wrong_type_is_distinguished_from_wrong_value() {
    let parse_error = |kind: Kind, spec: serde_json::Value| {
        let error = Spec::parse(kind, &spec).expect_err("it is wrong");
        (error.kind, error.pointer)
    };
    let volume = |size: serde_json::Value| json!({ "sizeGB": size, "skuRef": "s" });
    for value in [json!(-1), json!(5_000_000_000_u64), json!(1e30), json!(null)] {
        let actual = parse_error(Kind::BlockStorage, volume(value.clone()));
        assert_eq!(actual, (SpecErrorKind::Value, "/spec/sizeGB".to_owned()), "{value}");
    }
    for value in [json!("5"), json!(1.5), json!(1e-30), json!(true), json!([]), json!({})] {
        let actual = parse_error(Kind::BlockStorage, volume(value.clone()));
        assert_eq!(actual, (SpecErrorKind::Type, "/spec/sizeGB".to_owned()), "{value}");
    }
    let image =
        |architecture: serde_json::Value| json!({ "blockStorageRef": "x", "cpuArchitecture": architecture });
    for (value, expected) in [
        (json!("x86_64"), SpecErrorKind::Value),
        (json!(""), SpecErrorKind::Value),
        (json!(null), SpecErrorKind::Value),
        (json!(5), SpecErrorKind::Type),
        (json!(["amd64"]), SpecErrorKind::Type),
    ] {
        let actual = parse_error(Kind::Image, image(value.clone()));
        assert_eq!(actual, (expected, "/spec/cpuArchitecture".to_owned()), "{value}");
    }
    assert_eq!(
        parse_error(Kind::Image, json!({ "blockStorageRef": "x" })).0,
        SpecErrorKind::Value,
        "missing"
    );
    assert_eq!(parse_error(Kind::RouteTable, json!({ "routes": null })).0, SpecErrorKind::Value);
    assert_eq!(parse_error(Kind::RouteTable, json!({ "routes": {} })).0, SpecErrorKind::Type);
    let rule = json!({ "rules": [{ "direction": "in" }] });
    let actual = parse_error(Kind::SecurityGroup, rule);
    assert_eq!(actual, (SpecErrorKind::Value, "/spec/rules/0/direction".to_owned()));
}

#[test]
fn errors_do_not_echo_client_input() {
    let secret = "hunter2".repeat(1000);
    let spec = json!({ "owners": secret });
    check(Kind::Tenant, spec, "/spec/owners: must be a list; got a string");
    let image = json!({ "blockStorageRef": "x", "cpuArchitecture": secret });
    assert!(Spec::parse(Kind::Image, &image).unwrap_err().to_string().len() < 200);
    let key = json!({ "owners": [{ "a/b~": 1 }] });
    check(Kind::Tenant, key, "/spec/owners/0: must be a string; got an object");
}

/// No input for any field leaks a Rust type name.
#[test]
fn errors_never_mention_rust_types() {
    let invalid_values =
        [json!(null), json!(true), json!(-1), json!(1.5), json!("x"), json!([[]]), json!({ "a": {} })];
    for row in Kind::table() {
        for value in &invalid_values {
            // Every field at once, by its name in the API's documents; the first one that is wrong is reported.
            for field in [
                "sizeGB",
                "skuRef",
                "zone",
                "owners",
                "cidr",
                "routes",
                "vCPU",
                "ram",
                "iops",
                "type",
                "bandwidth",
                "bootVolume",
                "dataVolumes",
                "sshKeys",
                "userData",
                "boot",
                "cpuArchitecture",
                "overcommit",
                "cordoned",
            ] {
                let Err(error) = Spec::parse(row.kind, &json!({ field: value })) else { continue };
                let text = error.to_string();
                for word in [
                    "struct",
                    "enum",
                    "u8",
                    "u16",
                    "u32",
                    "u64",
                    "i64",
                    "sequence",
                    "variant",
                    "another type",
                    "`",
                ] {
                    assert!(!text.contains(word), "{} {field}: {text}", row.name);
                }
            }
        }
    }
}

#[test]
fn integer_may_be_written_as_a_float() {
    let size = |size: serde_json::Value| {
        let spec = json!({ "sizeGB": size, "skuRef": "s" });
        Spec::parse(Kind::BlockStorage, &spec).map(|spec| spec.to_json()["sizeGB"].clone())
    };
    assert_eq!(size(json!(10.0)), Ok(json!(10)));
    for invalid in [json!(10.5), json!(-1.0), json!(1e20), json!(1e300)] {
        assert!(size(invalid.clone()).is_err(), "{invalid}");
    }
    let workspace = json!({ "ratio": 1.0 });
    assert_eq!(Spec::parse(Kind::Workspace, &workspace).unwrap().to_json(), workspace, "kept as it was sent");
}

/// Plain serde would read a list as a struct's fields in order, and an object of one member as an enum variant.
#[test]
fn json_types_are_strict_at_any_depth() {
    let cidr = json!({ "ipv4": "10.0.0.0/16" });
    let rule = |field: &str, value: serde_json::Value| {
        let mut rule = json!({ "direction": "ingress", "protocol": "tcp" });
        rule[field] = value;
        rule
    };
    let boot = |volume: serde_json::Value| json!({ "skuRef": "skus/x", "zone": "a", "bootVolume": volume, "dataVolumes": [] });
    let permission = json!(["seca.compute", ["*"], ["get"]]);
    let assignment = |scope: serde_json::Value| json!({ "roles": ["r"], "subs": ["s"], "scopes": [scope] });
    for (kind, spec, pointer) in [
        (Kind::Network, json!({ "cidr": ["10.0.0.0/16"], "skuRef": "x" }), "/spec/cidr"),
        (Kind::Network, json!({ "cidr": [], "skuRef": "x" }), "/spec/cidr"),
        (
            Kind::Network,
            json!({ "cidr": cidr, "additionalCidrs": [["10.1.0.0/16", null]], "skuRef": "x" }),
            "/spec/additionalCidrs/0",
        ),
        (Kind::SecurityGroupRule, rule("ports", json!([80, 90, [100]])), "/spec/ports"),
        (Kind::SecurityGroupRule, rule("ports", json!([])), "/spec/ports"),
        (Kind::SecurityGroupRule, rule("icmp", json!([8, 0])), "/spec/icmp"),
        (Kind::SecurityGroupRule, rule("version", json!({ "IPv4": null })), "/spec/version"),
        (Kind::SecurityGroupRule, rule("direction", json!({ "ingress": null })), "/spec/direction"),
        (Kind::SecurityGroup, json!({ "rules": [rule("icmp", json!([8, 0]))] }), "/spec/rules/0/icmp"),
        (Kind::SecurityGroup, json!({ "rules": [["ingress"]] }), "/spec/rules/0"),
        (Kind::Instance, boot(json!(["block-storages/arr", "virtio"])), "/spec/bootVolume"),
        (
            Kind::Instance,
            boot(json!({ "deviceRef": "block-storages/b", "type": { "virtio": null } })),
            "/spec/bootVolume/type",
        ),
        (Kind::Role, json!({ "permissions": [permission] }), "/spec/permissions/0"),
        (Kind::RoleAssignment, assignment(json!([null, null, null])), "/spec/scopes/0"),
        (Kind::RouteTable, json!({ "routes": [["0.0.0.0/0", "internet-gateways/g"]] }), "/spec/routes/0"),
        (Kind::BlockStorage, json!({ "sizeGB": 5, "skuRef": ["x", null, null, null, null] }), "/spec/skuRef"),
        (Kind::PublicIp, json!({ "version": { "IPv4": null } }), "/spec/version"),
        (
            Kind::Image,
            json!({ "blockStorageRef": "x", "cpuArchitecture": { "amd64": null } }),
            "/spec/cpuArchitecture",
        ),
        (Kind::InternetGateway, json!([true]), "/spec"),
        (Kind::Workspace, json!([]), "/spec"),
        (Kind::Tenant, json!({ "owners": ["a"], "quota": [1] }), "/spec/quota"),
    ] {
        let error = Spec::parse(kind, &spec).expect_err("it is of another type");
        assert_eq!(
            (error.pointer.as_str(), error.kind),
            (pointer, SpecErrorKind::Type),
            "{kind} {spec}: {error}"
        );
    }
}
