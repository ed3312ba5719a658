//! Tests that the released commands work against a cluster without workflows, as during an upgrade.

use serde_json::json;

use super::networks::json_of;
use super::rebuild::apply;
use super::{Fixture, NOT_FOUND, REFUSED, UNREACHABLE, USAGE, check_failure};

#[tokio::test(flavor = "multi_thread")]
async fn released_commands_work_at_cluster_version_3() {
    let fixture = Fixture::open_with(&[("REMPART_CLUSTER_VERSION_LIMIT", "3")]).await;
    fixture.cluster.wait_for_version(3).await;
    let alice = fixture.user("alice");
    alice.succeeds("create workspace images");
    std::fs::write(alice.home.join("disk.raw"), vec![1; 1 << 20]).expect("written");
    alice.succeeds("-w images image upload disk.raw --name disk --boot bios --initializer none");

    let run = "run web --image disk --create-workspace --data-volume web-data:1 --no-wait";
    for option in ["--dry-run", "--protect", "--label a=b"] {
        alice.fails(REFUSED, &format!("{run} {option}"), &["requires cluster version 4"]);
    }
    alice.fails(USAGE, &format!("{run} --ssh-key laptop"), &["laptop", "not found"]);
    let atomic = alice.pipes("metadata: {kind: workspace, name: demo}", "apply -f - --atomic");
    check_failure(&atomic, REFUSED, "apply --atomic", &["--atomic requires cluster version 4"]);
    alice.fails(NOT_FOUND, "get workspace demo", &[]);

    let operator = fixture.user("operator");
    let quota = |quota: &str| {
        apply(
            &operator,
            &format!("metadata: {{kind: tenant, name: acme}}\nspec: {{owners: [alice], quota: {quota}}}"),
        );
    };
    quota("{vCPU: 0}");
    alice.fails(REFUSED, run, &["vCPU", "Nothing was changed"]);
    alice.fails(NOT_FOUND, "get workspace demo", &[]);
    quota("{vCPU: 1}");

    assert!(!json_of(&alice, run)["spec"]["primaryNicRef"].is_null());
    let again = alice.run(run);
    assert!(again.code == Some(0) && !again.stderr.contains("Creating "), "{again:?}");
    alice.fails(REFUSED, &format!("{run} --size-gb 9"), &["volume \"web-boot\"", "sizeGB"]);
    // No host has joined, so the instance never becomes ready.
    alice.succeeds("stop web --no-wait");
    alice.fails(
        REFUSED,
        "resize web --sku dxl",
        &["tenant acme is limited to 1 vCPU", "Nothing was changed"],
    );
    quota("{}");
    alice.fails(UNREACHABLE, "resize web --sku dxl --timeout 0", &["is not ready yet"]);
    assert_eq!(json_of(&alice, "get vm web")["spec"]["skuRef"], json!({ "resource": "skus/dxl" }));
    alice.fails(USAGE, "rebuild web", &["Delete volume \"web-boot\"", "--yes"]);

    let deleted = json_of(&alice, "remove web --keep-data --yes");
    assert_eq!(
        deleted.as_array().map(Vec::len),
        Some(3),
        "the instance, its boot volume and its NIC: {deleted}"
    );
    alice.fails(NOT_FOUND, "remove web --yes", &["instance \"web\""]);
    alice.fails(NOT_FOUND, "run db --image disk --security-group none --rm-on-failure", &["\"none\""]);
    alice.fails(NOT_FOUND, "get volume db-boot", &[]);
    // A NIC that an earlier instance left is never replaced by no network at all.
    apply(&alice, "metadata: {kind: nic, name: db}\nspec: {subnetRef: networks/default/subnets/default}");
    alice.fails(REFUSED, "run db --image disk --rm-on-failure", &["NIC \"db\"", "differs"]);
    alice.succeeds("delete nic db --yes");
    let config = "memory: 512\nsata0: a:disk\nnet0: e1000=BC:24:11:00:00:01\nsmbios1: uuid=0e9a6b2c-1111-4222-8333-444455556666";
    std::fs::write(alice.home.join("moved.conf"), config).expect("written");
    let plan = alice.succeeds("import moved.conf --dry-run");
    assert!(plan.contains("without the SATA bus") && plan.contains("without its MAC addresses"), "{plan}");
    alice.succeeds("create network back --cidr 10.20.0.0/16");
    assert!(alice.succeeds("list subnets --network back").contains("10.20.0.0/20"));
    alice.succeeds("create network front");
    apply(
        &alice,
        "metadata: {kind: route-table, name: more, network: back}\n\
         spec: {routes: [{destinationCidrBlock: 0.0.0.0/0, targetRef: internet-gateways/front}]}",
    );
    alice.succeeds("delete network front --yes");
    alice.succeeds("delete route-table more --network back --yes");
    alice.succeeds("delete gateway front --yes");
    assert_eq!(json_of(&alice, "delete network back --yes").as_array().map(Vec::len), Some(4));
    alice.fails(REFUSED, "delete workspace demo --yes", &["still contains", "web-data"]);
    alice.succeeds("get network default");
    alice.succeeds("delete volume web-data --yes");
    alice.succeeds("delete workspace demo --yes");
}
