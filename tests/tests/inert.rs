//! Tests that hostile text (SQL, markup, bidirectional controls) round-trips exactly in every text field, including through Postgres
//! after all processes were killed.

use rempart_api::client::Client;
use rempart_api::{Kind, Urn};
use rempart_tests::Cluster;
use serde_json::{Map, Value, json};

/// Hostile strings, each short enough to be a label.
const HOSTILE: [&str; 16] = [
    "'; DROP TABLE resource; --",
    "\" OR 1=1 /* $$ */ \\",
    "$1 %s {0} ${HOME} `id` $(id)",
    "nul \u{0} and \u{1} \u{7f}",
    "right to left \u{202e}gnp.exe \u{2066}x\u{2069}",
    "\u{200b}zero\u{feff}width\u{200d}",
    "аdmin (Cyrillic), ａｄｍｉｎ, admin",
    "e\u{301} and é",
    "</name><qemu:commandline>&amp;<![CDATA[",
    "line\r\nfeed: yes\n- !!python/object",
    "emoji \u{1f600}\u{1f468}\u{200d}\u{1f469}",
    "tab\tand  blanks ",
    " ",
    "null",
    "\\u0000 \\x00 \\",
    "\u{10ffff}\u{e000}\u{fffd}",
];

/// Returns resources whose bodies contain the hostile strings.
fn bodies() -> Vec<(Urn, Value)> {
    let all: Map<String, Value> = HOSTILE.iter().map(|text| ((*text).to_owned(), json!(text))).collect();
    let tenant = |kind, name: &str| Urn::in_tenant(kind, "acme", name);
    let in_workspace = |kind, name: &str| Urn::in_workspace(kind, "acme", "w", name);
    let long: String = HOSTILE.join("\n").chars().cycle().take(65_536).collect();
    let permission = json!({ "provider": "seca.compute", "resources": HOSTILE, "verb": ["get"] });
    let instance = |name: &str, user_data: &str| {
        let spec = json!({
            "skuRef": "skus/DXS", "zone": "a", "bootVolume": { "deviceRef": name }, "userData": user_data,
            "sshKeys": [format!("ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIEYwoPhjPYv0GMhyOWGcTzhYQnAT8jdvyYmNV7bpKcjM {}", HOSTILE[0])],
        });
        (in_workspace(Kind::Instance, name), json!({ "spec": spec }))
    };
    let volume = |name: &str| {
        (in_workspace(Kind::BlockStorage, name), json!({ "spec": { "sizeGB": 1, "skuRef": "skus/LE500" } }))
    };
    vec![
        (
            tenant(Kind::Workspace, "w"),
            json!({ "labels": all, "annotations": all, "spec": { "kept": HOSTILE } }),
        ),
        (
            tenant(Kind::RoleAssignment, "subs"),
            json!({ "labels": all, "annotations": all,
                "spec": { "roles": ["seca.workspace-viewer"], "subs": subjects(), "scopes": [{ "workspaces": ["w"] }] } }),
        ),
        (tenant(Kind::Role, "resources"), json!({ "spec": { "permissions": [permission] } })),
        volume("short"),
        volume("long"),
        instance("short", HOSTILE[3]),
        instance("long", &long),
    ]
}

/// Returns the hostile strings that are valid subjects: those without wildcards or control characters.
fn subjects() -> Vec<&'static str> {
    let is_invalid = |one: char| one == '*' || one.is_control();
    HOSTILE.into_iter().filter(|text| !text.contains(is_invalid)).collect()
}

/// Asserts that the server returns exactly the text that was sent.
async fn check(client: &Client, when: &str) {
    for (urn, body) in bodies() {
        let view = json!(client.get(&urn).await.unwrap_or_else(|error| panic!("{urn} {when}: {error}")));
        let mut compared = 0;
        let mut same = |pointer: &str| {
            if let Some(sent) = body.pointer(pointer) {
                assert_eq!(view.pointer(pointer), Some(sent), "{urn} {when}: {pointer}");
                compared += 1;
            }
        };
        for pointer in [
            "/labels",
            "/annotations",
            "/spec/kept",
            "/spec/subs",
            "/spec/permissions",
            "/spec/userData",
            "/spec/sizeGB",
        ] {
            same(pointer);
        }
        assert!(compared > 0, "{urn}");
    }
}

#[tokio::test]
async fn hostile_text_round_trips_unchanged() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut cluster = Cluster::start(&dir.path().join("c"), 1).await.expect("a cluster");
    let operator = cluster.client(1, "operator").expect("a client");
    let alice = cluster.client(1, "alice").expect("a client");
    let owners = json!({ "spec": { "owners": ["alice"] } });
    operator.put(&Urn::global(Kind::Tenant, "acme"), &owners).await.expect("a tenant");
    for (urn, body) in bodies() {
        alice.put(&urn, &body).await.unwrap_or_else(|error| panic!("{urn}: {error}"));
    }
    check(&alice, "after creation").await;

    // Subjects match exactly; lookalikes get no access.
    let robot = cluster.client(1, subjects()[0]).expect("a client");
    robot.get(&Urn::in_tenant(Kind::Workspace, "acme", "w")).await.expect("this one is named");
    for other in [format!("{} ", subjects()[0]), "admin".to_owned(), "é".to_owned()] {
        let outsider = cluster.client(1, &other).expect("a client");
        let refused = outsider.get(&Urn::in_tenant(Kind::Workspace, "acme", "w")).await;
        assert_eq!(refused.expect_err("that one is not").status(), Some(403), "{other:?}");
    }

    // The strings are invalid as names.
    let http = reqwest::Client::builder().no_proxy().build().expect("a client");
    let token = cluster.layout.token("alice").expect("a token");
    for text in HOSTILE {
        let encoded: String = text.bytes().map(|byte| format!("%{byte:02X}")).collect();
        let url = alice.url(&Urn::in_tenant(Kind::Workspace, "acme", &encoded));
        let answer =
            http.put(url).bearer_auth(token.trim()).json(&json!({})).send().await.expect("an answer");
        let status = answer.status().as_u16();
        let created = text == "null";
        assert!(if created { status == 201 } else { [404, 412].contains(&status) }, "{text:?}: {status}");
    }

    // They work in label selectors.
    let found = alice.list_all(&Urn::in_tenant(Kind::Workspace, "acme", ""), Some("null=null")).await;
    assert_eq!(found.expect("a list").len(), 1);

    // After a restart, the data comes from Postgres.
    cluster.kill(1);
    cluster.start_controller(1).expect("it starts");
    cluster.ready(1).await.expect("it is ready");
    check(&alice, "after a restart").await;
}
