//! Tests `resize` and `rebuild` of a running guest: it is not shut down needlessly, and its new boot volume is treated like the old
//! one.

use rempart_tests::Lab;
use serde_json::{Value, json};

use super::{CliUser, REFUSED};

fn json_of(user: &CliUser, resource: &str) -> Value {
    serde_json::from_str(&user.succeeds(&format!("get {resource} -o json"))).expect("pure JSON")
}

pub(super) fn apply(user: &CliUser, text: &str) {
    let output = user.pipes(text, "apply -f -");
    assert_eq!(output.code, Some(0), "{text}: {output:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn resize_and_rebuild_keep_related_resources() {
    let lab = Lab::open(1).await;
    let dir = tempfile::tempdir().expect("a directory");
    let [alice, operator] = ["alice", "operator"].map(|name| {
        let user = CliUser::at(&dir.path().join(name));
        let token = lab.cluster.layout.token(name).expect("a token");
        let line =
            format!("context add lab --server {} -t acme -w fresh --token-file -", lab.cluster.layout.url(1));
        assert_eq!(user.pipes(&token, &line).code, Some(0));
        user
    });
    alice.succeeds("run web --image tiny --sku d2xs --create-workspace --no-network --timeout 300");
    resize(&alice, &operator);
    alice.succeeds("stop web --timeout 300");
    rebuild(&alice);
}

fn resize(alice: &CliUser, operator: &CliUser) {
    apply(operator, "metadata: {kind: sku, name: large, tenant: public}\nspec: {vCPU: 4, ram: 8}\n");
    let since = || json_of(alice, "vm web")["status"]["powerStateSince"].clone();
    let before = since();
    let resize = "resize web --sku large --yes --timeout 300";
    let plan = alice.succeeds("resize web --sku d2xs --dry-run");
    assert_eq!(plan, "", "the instance already has that SKU");
    apply(alice, "metadata: {kind: workspace-quota, name: fresh}\nspec: {quota: {ramGB: 7}}\n");
    alice.fails(
        REFUSED,
        resize,
        &["workspace fresh of tenant acme is limited to 7 GB of memory", "8 with this request"],
    );
    apply(operator, "metadata: {kind: tenant, name: acme}\nspec: {owners: [alice], quota: {vCPU: 3}}\n");
    alice.fails(REFUSED, resize, &["tenant acme is limited to 3 vCPUs", "Nothing was changed"]);
    assert!(before.is_string() && since() == before, "it was never off");
}

fn rebuild(alice: &CliUser) {
    let mut old = json_of(alice, "volume web-boot");
    (old["labels"], old["annotations"]) = (json!({ "tier": "db" }), json!({ "note": "mine" }));
    apply(alice, &old.to_string());
    alice.succeeds("create volume data --size-gb 1");
    let spec = "{everyHours: 24, keep: 2, blockStorageRefs: [block-storages/data, web-boot]}";
    apply(alice, &format!("metadata: {{kind: backup-schedule, name: nightly}}\nspec: {spec}\n"));
    alice.succeeds("snapshot create before --instance web --timeout 300");

    alice.fails(REFUSED, "remove web --yes", &["has snapshots", "rempart delete snapshot before"]);
    let plan = alice.succeeds("run clone --snapshot before --sku d2xs --no-network --dry-run");
    assert!(plan.contains("clone-boot"), "{plan}");
    let plan = alice.succeeds("rebuild web --dry-run");
    assert!(plan.contains("web-boot-2") && plan.contains("it has snapshots"), "{plan}");
    let output = alice.run("rebuild web --yes --timeout 300");
    assert_eq!(output.code, Some(0), "{output:?}");
    for expected in ["old boot volume was not deleted", "it has snapshots", "rempart delete volume web-boot"]
    {
        assert!(output.stderr.contains(expected), "{expected:?} is missing in: {}", output.stderr);
    }
    let new = json_of(alice, "volume web-boot-2");
    assert_eq!(new["labels"], old["labels"]);
    assert_eq!(
        new["annotations"],
        json!({ "note": "mine", "rempart.part-of": "web", "rempart.replaces": "web-boot" })
    );
    let volume_refs = json_of(alice, "backup-schedule nightly")["spec"]["blockStorageRefs"].to_string();
    assert!(
        volume_refs.contains("/data")
            && volume_refs.contains("/web-boot-2")
            && !volume_refs.contains("web-boot\""),
        "{volume_refs}"
    );
    alice.succeeds("delete snapshot before --yes --timeout 300");
    alice.succeeds("delete volume web-boot --yes --timeout 300");
}
