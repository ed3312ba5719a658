//! Tests the options that the server's workflows and batches add: dry runs, other boot sources, protection and atomic applies.

use serde_json::json;

use super::networks::json_of;
use super::{CliUser, NOT_FOUND, REFUSED, UNREACHABLE, USAGE, check_failure};

const KEY: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIEYwoPhjPYv0GMhyOWGcTzhYQnAT8jdvyYmNV7bpKcjM a@b";

/// Runs the checks in a cluster without hosts, for a user with the image `disk` and without the workspace `demo`.
pub(super) fn check(alice: &CliUser) {
    dry_runs_change_nothing(alice);
    launch_options_reach_the_instance(alice);
    failed_run_deletes_only_its_own_resources(alice);
    atomic_apply_writes_all_or_nothing(alice);
}

/// Returns whether a plan's table has a row that starts with `cells`.
fn has_row(table: &str, cells: &str) -> bool {
    table.lines().any(|line| {
        format!("{} ", line.split_whitespace().collect::<Vec<_>>().join(" "))
            .starts_with(&format!("{cells} "))
    })
}

fn dry_runs_change_nothing(alice: &CliUser) {
    let run = "run web --image disk --create-workspace --data-volume web-data:1";
    let plan = alice.succeeds(&format!("{run} --dry-run"));
    for row in ["create workspace demo", "create volume web-boot", "create nic web", "start instance web"] {
        assert!(has_row(&plan, row), "{row:?} is missing in: {plan}");
    }
    alice.fails(NOT_FOUND, "get workspace demo", &[]);
    alice.succeeds(&format!("{run} --no-start --no-wait"));

    let plan = alice.succeeds("remove web --keep-data --dry-run");
    assert!(
        has_row(&plan, "delete volume web-boot") && has_row(&plan, "keep volume web-data you chose"),
        "{plan}"
    );
    alice.succeeds("volume create archive --size-gb 1");
    alice.succeeds("volume attach web archive --no-wait");
    let plan = alice.succeeds("remove web --dry-run");
    assert!(has_row(&plan, "delete volume web-data") && has_row(&plan, "keep volume archive"), "{plan}");
    assert!(has_row(&alice.succeeds("remove web --all-volumes --dry-run"), "delete volume archive"));
    let plan = json_of(alice, "create network back --dry-run");
    assert_eq!(plan["changes"].as_array().map(Vec::len), Some(4), "{plan}");
    alice.fails(NOT_FOUND, "get network back", &[]);
    alice.fails(NOT_FOUND, "remove web typo --yes", &["instance \"typo\""]);
    assert!(json_of(alice, "get vm web")["metadata"]["deletedAt"].is_null(), "all names are planned first");
}

fn launch_options_reach_the_instance(alice: &CliUser) {
    alice.succeeds("delete vm web --yes");
    let run = "run db --boot-volume web-boot --ssh-key laptop --label tier=db --protect --no-network --no-start --no-wait";
    alice.fails(USAGE, run, &["laptop", "neither a file nor a stored SSH key"]);
    assert_eq!(alice.pipes(KEY, "ssh-key add laptop -").code, Some(0));
    let db = json_of(alice, run);
    assert_eq!((&db["labels"], &db["spec"]["sshKeys"]), (&json!({ "tier": "db" }), &json!([KEY])));
    assert!(db["spec"]["bootVolume"].to_string().contains("web-boot"), "{db}");
    alice.fails(
        REFUSED,
        "remove db --yes",
        &["instance \"db\"", "deletion protection", "Nothing was changed"],
    );
    alice.succeeds("unprotect vm db");
    alice.succeeds("delete vm db --yes");
}

fn failed_run_deletes_only_its_own_resources(alice: &CliUser) {
    let run = "run app --boot-volume web-boot --data-volume web-data --data-volume app-data:1 --timeout 0";
    alice.fails(UNREACHABLE, &format!("{run} --rm-on-failure"), &["is not ready yet", "were deleted"]);
    for gone in ["vm app", "nic app", "volume app-data"] {
        alice.fails(NOT_FOUND, &format!("get {gone}"), &[]);
    }
    alice.succeeds("get volume web-boot web-data");
}

fn atomic_apply_writes_all_or_nothing(alice: &CliUser) {
    let group = |name: &str| format!("metadata: {{kind: security-group, name: {name}}}\nspec: {{}}\n---\n");
    let dangling = group("first") + "metadata: {kind: nic, name: n}\nspec: {subnetRef: networks/n/subnets/s}";
    for line in ["apply -f - --atomic", "apply -f - --atomic --dry-run"] {
        let expected = ["standard input, resource 2", "NIC \"n\"", "Nothing was changed"];
        check_failure(&alice.pipes(&dangling, line), REFUSED, line, &expected);
    }
    let valid = group("first") + &group("default");
    let output = alice.pipes(&valid, "apply -f - --atomic --dry-run");
    assert!(output.stdout.contains("\"first\" in acme/demo would be created"), "{output:?}");
    let line = "apply -f - --atomic --create-only";
    check_failure(&alice.pipes(&valid, line), REFUSED, line, &["resource 2", "Nothing was changed"]);
    alice.fails(NOT_FOUND, "get security-group first", &[]);

    let output = alice.pipes(&valid, "apply -f - --atomic");
    for outcome in ["\"first\" in acme/demo created", "\"default\" in acme/demo replaced"] {
        assert!(output.code == Some(0) && output.stdout.contains(outcome), "{output:?}");
    }
    let metadata = json!({ "kind": "security-group", "name": "large" });
    let large = json!({ "metadata": metadata, "annotations": { "a": "x".repeat(1 << 20) }, "spec": {} });
    check_failure(
        &alice.pipes(&large.to_string(), "apply -f - --atomic"),
        USAGE,
        "large",
        &["at most 1 MiB"],
    );
}
