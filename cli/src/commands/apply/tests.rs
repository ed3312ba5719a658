use serde_json::json;

use super::*;
use crate::plumbing::config::Secret;
use crate::plumbing::credential::TokenSource;
use crate::plumbing::screen::Screen;
use crate::plumbing::session::Settings;

fn with_session(check: impl FnOnce(&Session<'_>)) {
    let screen = Screen::new();
    let settings = Settings {
        context: None,
        server: "http://127.0.0.1:1".to_owned(),
        ca_file: None,
        token: TokenSource::Environment(Secret("t".to_owned())),
        tenant: Some("acme".to_owned()),
        workspace: Some("w".to_owned()),
        network: None,
    };
    check(&Session::open(settings, &screen).unwrap());
}

fn parse_desired(text: &str) -> Result<Vec<DesiredResource>> {
    let mut result = Ok(Vec::new());
    with_session(|session| {
        result = documents("f", text)
            .and_then(|documents| documents.iter().map(|one| resolve_document(session, "f", one)).collect());
    });
    result
}

#[test]
fn parses_one_or_several_resources_from_yaml_or_json() {
    let volume = "metadata: {kind: volume, name: data}\nspec: {sizeGB: 1, skuRef: skus/le500}\n";
    let one = parse_desired(volume).unwrap();
    assert_eq!(one[0].urn.path(), "tenants/acme/workspaces/w/block-storages/data");
    assert_eq!(one[0].body, json!({ "spec": { "sizeGB": 1, "skuRef": "skus/le500" } }));
    assert_eq!(parse_desired(&format!("---\n{volume}---\n{volume}---\n")).unwrap().len(), 2);
    let json = r#"{"metadata":{"kind":"workspace","name":"v"},"spec":{}}"#;
    assert_eq!(parse_desired(&format!("{json}\n{json}")).unwrap().len(), 2);
    assert_eq!(parse_desired(&format!("[{json},{json}]")).unwrap().len(), 2);
    assert_eq!(parse_desired(&format!("{{\"items\":[{json}],\"metadata\":{{}}}}")).unwrap().len(), 1);
    assert!(parse_desired("").unwrap().is_empty());
    let words =
        parse_desired("metadata: {kind: volume, name: n}\nspec: {a: y, b: on, c: 0x1f, d: 017, e: 1_000}\n")
            .unwrap();
    assert_eq!(words[0].urn.name(), "n");
    assert_eq!(words[0].body["spec"], json!({ "a": "y", "b": "on", "c": 31, "d": "017", "e": "1_000" }));
}

#[test]
fn document_keeps_its_scope_and_resource_version() {
    let text = "
labels: {a: b}
metadata:
  name: s
  kind: subnet
  tenant: other
  workspace: v
  network: n
  ref: seca.network/v1/tenants/other/workspaces/v/networks/n/subnets/s
  resourceVersion: 7
spec: {zone: a}
status: {state: active}
";
    let one = &parse_desired(text).unwrap()[0];
    assert_eq!(one.urn.path(), "tenants/other/workspaces/v/networks/n/subnets/s");
    assert_eq!(one.version, Some(7));
    assert_eq!(one.body, json!({ "labels": { "a": "b" }, "spec": { "zone": "a" } }));
    let without: String =
        text.lines().filter(|line| !line.contains("ref:")).map(|line| format!("{line}\n")).collect();
    assert_eq!(parse_desired(&without).unwrap()[0].urn, one.urn);
}

#[test]
fn invalid_documents_are_rejected_before_any_write() {
    let check = |text: &str, expected: &str| {
        let failure = parse_desired(text).unwrap_err();
        assert!(failure.text.contains(expected), "{}", failure.text);
    };
    check("metadata: {name: x}\n", "the kind is missing");
    check("metadata: {kind: horse, name: x}\n", "unknown kind \"horse\"");
    check("metadata: {kind: instance}\n", "the name is missing");
    check("metadata: {kind: instance, nmae: x}\n", "unknown field metadata.nmae; did you mean \"name\"?");
    check("metadata: {knid: instance, name: x}\n", "did you mean \"kind\"?");
    for field in ["tenant", "workspace", "network"] {
        check(
            &format!("metadata: {{kind: subnet, name: x, {field}: 2024}}\n"),
            &format!("{field}: \"2024\""),
        );
        check(&format!("metadata: {{kind: subnet, name: x, {field}: [a]}}\n"), "is not a YAML string");
    }
    let referred = "metadata: {ref: seca.compute/v1/tenants/t/workspaces/7/instances/x, workspace: 7}\n";
    assert_eq!(parse_desired(referred).unwrap()[0].urn.workspace(), "7");
    check(&referred.replace(": 7", ": 8"), "Quote it");
    check("spec: {}\n", "metadata is missing");
    check("just text\n", "expected an object");
    check("metadata: {kind: instance, name: ../x}\n", "metadata.name \"../x\": invalid path");
    check("metadata: {kind: instance, name: x, tenant: ../y}\n", "");
    check("metadata: {kind: instance, name: x, resourceVersion: y}\n", "not a number");
    check(
        "metadata: {kind: instance, name: y, ref: seca.compute/v1/tenants/t/workspaces/w/instances/x}\n",
        "copy",
    );
    check("metadata: {ref: nonsense}\n", "not a valid URN");
    check("a: [1\n", "cannot parse f");
    check("{\"a\":", "cannot parse f");
    check("a: 1\na: 2\n", "cannot parse f");
}

#[test]
fn document_count_is_unlimited() {
    let text =
        "metadata: { kind: security-group, name: g }\nspec: { rules: [a, b, c, d, e, f, g, h, i, j] }\n---\n"
            .repeat(15_000);
    assert_eq!(documents("many.yaml", &text).unwrap().len(), 15_000);
}
