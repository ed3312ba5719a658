//! Tests creating and changing single resources without a file, and that files are applied exactly as written or not at all.

use serde_json::{Value, json};

use super::{CliUser, Fixture, NOT_FOUND, REFUSED, USAGE, check_failure};

fn json_of(user: &CliUser, line: &str) -> Value {
    serde_json::from_str(&user.succeeds(&format!("{line} -o json"))).expect("pure JSON")
}

fn names(user: &CliUser, line: &str) -> Vec<String> {
    let table = user.succeeds(line);
    table.lines().skip(1).filter_map(|line| line.split_whitespace().next()).map(str::to_owned).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn single_commands_create_and_update_resources() {
    let fixture = Fixture::open().await;
    let (alice, operator) = (fixture.user("alice"), fixture.user("operator"));
    alice.fails(NOT_FOUND, "create volume data --size-gb 1", &["rempart list workspaces"]);
    alice.fails(NOT_FOUND, "run one --image disk", &["workspace \"demo\"", "--create-workspace"]);
    for name in ["demo", "other"] {
        alice.succeeds(&format!("create workspace {name}"));
    }
    volumes(&alice);
    networks(&alice);
    instances(&alice, &operator);
    files(&alice, &operator);
}

fn volumes(alice: &CliUser) {
    assert!(alice.succeeds("create volume data --size-gb 1").contains("1 GB"));
    alice.fails(REFUSED, "create volume data --size-gb 9", &["volume \"data\"", "already exists"]);
    alice.fails(USAGE, "create vm web", &["rempart run"]);
    alice.fails(USAGE, "create image debian --from x", &["rempart image upload"]);
    alice.fails(USAGE, "grow data +5", &["new total size, without +"]);
    assert!(alice.succeeds("grow data 12").contains("12 GB"));
    alice.fails(REFUSED, "grow data 3", &[": sizeGB"]);
    alice.succeeds("label volume data tier=db old=1");
    alice.succeeds("label volume data old- new=2");
    assert_eq!(json_of(alice, "get volume data")["labels"], json!({ "tier": "db", "new": "2" }));
    alice.fails(USAGE, "label volume data tier", &["KEY=VALUE"]);
    alice.succeeds("create volume small --size-gb 2");
    alice.succeeds("-w other create volume elsewhere --size-gb 5");
    assert_eq!(names(alice, "list volumes --sort size"), ["small", "data"]);
    assert_eq!(names(alice, "list volumes -A --sort -size"), ["data", "elsewhere", "small"]);
    assert!(
        alice
            .succeeds("list volumes --all-workspaces")
            .lines()
            .next()
            .expect("headings")
            .ends_with("WORKSPACE")
    );
    assert_eq!(names(alice, "list volumes -A -l tier=db"), ["data"]);
    alice.fails(USAGE, "list volumes --sort sise", &["size", "attached-to"]);
    alice.fails(USAGE, "list tenants -A", &["do not belong to a workspace"]);
    let usage = json_of(alice, "usage");
    assert_eq!(usage["tenant"]["storageGB"]["used"], 19);
    assert!(alice.succeeds("usage").contains("GB of storage"));
}

fn networks(alice: &CliUser) {
    alice.succeeds("create network back --cidr 10.20.0.0/16");
    assert!(alice.succeeds("list subnets --network back").contains("10.20.0.0/20"));
    assert_eq!(names(alice, "list gateways"), ["back"]);
    alice.fails(REFUSED, "create network back", &["network \"back\"", "rempart get network back"]);
    // Resources created together are deleted together, except those that others still use.
    alice.succeeds("create network front");
    let body = |target: &str| {
        format!(
            "metadata: {{kind: route-table, name: more, network: back}}\nspec: {{routes: [{{destinationCidrBlock: 0.0.0.0/0, targetRef: internet-gateways/{target}}}]}}"
        )
    };
    assert_eq!(alice.pipes(&body("front"), "apply -f -").code, Some(0));
    alice.succeeds("delete network front --yes");
    assert_eq!(names(alice, "list gateways"), ["back", "front"]);
    assert_eq!(alice.pipes(&body("back"), "apply -f -").code, Some(0));
    alice.succeeds("delete gateway front --yes");
    alice.fails(REFUSED, "delete network back --yes", &["still contains", "route table \"more\""]);
    alice.succeeds("delete route-table more --network back --yes");
    alice.succeeds("delete network back --yes");
    assert_eq!((names(alice, "list gateways"), names(alice, "list networks")), (vec![], vec![]));
    alice.succeeds("create security-group web --allow tcp:443 --allow tcp:22@192.0.2.0/24");
    let output = alice.succeeds("get security-group web");
    assert!(output.contains("in tcp:443, in tcp:22 from 192.0.2.0/24, out any"), "{output}");
}

fn instances(alice: &CliUser, operator: &CliUser) {
    std::fs::write(alice.home.join("disk.raw"), vec![1; 1 << 20]).expect("written");
    alice.succeeds("image upload disk.raw --name disk --boot bios --initializer none");
    let output = alice.run("run one --image disk --no-wait");
    assert_eq!(output.code, Some(0), "the instance must be accepted although no host has joined: {output:?}");
    alice.succeeds("run two --image disk --no-wait --no-start");
    alice.succeeds("restart two --no-wait");
    alice.succeeds("stop one two --no-wait");
    operator.succeeds("-t public create tenant globex --owner bob");
    let sku = "metadata: {kind: sku, name: large, tenant: public}\nspec: {vCPU: 4, ram: 8}\n";
    assert_eq!(operator.pipes(sku, "apply -f -").code, Some(0));
    alice.fails(NOT_FOUND, "resize two --sku huge", &["instance SKU \"huge\" not found", "large"]);
    // Both instances are waiting for a host, so do not wait for completion.
    let output = alice.run("resize two --sku large --timeout 0");
    assert!(output.stderr.contains("is not ready yet"), "{output:?}");
    assert_eq!(json_of(alice, "get vm two")["spec"]["skuRef"]["resource"], "skus/large");
    let smaller = alice.succeeds("get vm two -o yaml").replace("skus/large", "skus/d2xs");
    check_failure(&alice.pipes(&smaller, "apply -f -"), REFUSED, "another SKU", &["rempart resize"]);
    operator.fails(NOT_FOUND, "delete sku dxl -t public --yes", &["delete sku seca.dxl -t public"]);
    operator.succeeds("delete sku seca.dxl -t public --yes");
    alice.succeeds("reinitialize two --no-wait");
    // A public address that another resource now uses is kept, as are its users.
    alice.succeeds("remove one two --yes");
    assert_eq!(alice.succeeds("list vms"), "");
    assert!(!names(alice, "list volumes").iter().any(|name| name.ends_with("-boot")));
}

fn files(alice: &CliUser, operator: &CliUser) {
    let apply = |text: &str, options: &str| alice.pipes(text, &format!("apply -f - {options}"));
    // All or nothing: the documents before the invalid one are not written either.
    let valid = "metadata: {kind: volume, name: first}\nspec: {sizeGB: 1, skuRef: skus/le500}\n";
    let misspelt = format!(
        "{valid}---\nmetadata: {{kind: volume, name: second}}\nspec: {{size: 1, skuRef: skus/le500}}\n"
    );
    check_failure(
        &apply(&misspelt, ""),
        USAGE,
        "misspelt",
        &["spec.size", "\"sizeGB\"", "--ignore-unknown-fields"],
    );
    alice.fails(NOT_FOUND, "get volume first", &[]);
    let extra = valid.replace("sizeGB: 1", "sizeGB: 1, colour: red");
    let output = apply(&extra, "--ignore-unknown-fields");
    assert!(output.code == Some(0) && output.stderr.contains("spec.colour"), "{output:?}");
    // Accept the variants that editors and other programs produce.
    for text in [
        format!("\u{feff}{}", valid.replace('\n', "\r\n")),
        "{metadata: {kind: volume, name: first}, spec: {sizeGB: 1, skuRef: skus/le500}}".to_owned(),
        valid.replace("spec:", "labels:\nannotations:\nspec:"),
    ] {
        let output = apply(&text, "");
        assert_eq!(output.code, Some(0), "{text}: {output:?}");
    }
    for (text, expected) in [
        (valid.replace("name: first", "name: 2024"), "Quote it"),
        (valid.replace("sizeGB: 1", "sizeGB: 1, sizeGB: 2"), "duplicate key \"sizeGB\""),
        ("{\"metadata\": {}, \"metadata\": {}}".to_owned(), "duplicate key \"metadata\""),
        (valid.replace("kind: volume", "kind: volum"), "\"volume\""),
    ] {
        check_failure(&apply(&text, ""), USAGE, &text, &[expected]);
    }
    let quoted = valid.replace("sizeGB: 1", "sizeGB: \"10\"");
    check_failure(
        &apply(&quoted, ""),
        REFUSED,
        "a number in quotes",
        &["write 10 without quotes", "between 1 and 1000000"],
    );

    let larger = valid.replace("sizeGB: 1", "sizeGB: 7");
    let output = apply(&larger, "--dry-run");
    assert!(
        output.stdout.contains("volume \"first\" in acme/demo would change: spec.sizeGB from 1 to 7"),
        "{output:?}"
    );
    assert!(apply(valid, "--dry-run").stdout.contains("would stay as it is"));
    assert!(apply(&valid.replace("first", "new"), "--dry-run").stdout.contains("would be created"));
    let refused = apply(&valid.replace("skus/le500", "skus/none"), "--dry-run");
    check_failure(
        &refused,
        REFUSED,
        "another SKU",
        &["volume \"first\" in acme/demo would be refused", "skuRef"],
    );
    // The second document is validated as if the first had been applied.
    let together = format!(
        "metadata: {{kind: workspace, name: fresh}}\n---\n{}",
        valid.replace("name: first", "name: first, workspace: fresh")
    );
    let output = apply(&together, "--dry-run");
    assert!(output.code == Some(0) && output.stdout.matches("would be created").count() == 2, "{output:?}");
    // A tenant that does not exist yet has no readable contents.
    let tenant = |owner: &str| {
        format!(
            "metadata: {{kind: tenant, name: new}}\nspec: {{owners: [{owner}]}}\n---\nmetadata: {{kind: workspace, name: w, tenant: new}}\nspec: {{}}\n"
        )
    };
    let output = operator.pipes(&tenant("operator"), "apply -f - --dry-run");
    assert!(output.code == Some(0) && output.stdout.matches("would be created").count() == 2, "{output:?}");
    let output = operator.pipes(&tenant("alice"), "apply -f - --dry-run");
    check_failure(
        &output,
        REFUSED,
        "another owner's tenant",
        &["workspace \"w\" in new would be refused", "do not have permission"],
    );
    let output = operator
        .pipes("metadata: {kind: tenant, name: seca}\nspec: {owners: [bob]}\n", "apply -f - --dry-run");
    check_failure(&output, REFUSED, "the shared tenant", &["would be refused", "is an alias of"]);
    assert_eq!(json_of(alice, "get volume first")["spec"]["sizeGB"], 1, "nothing was written");
    alice.fails(NOT_FOUND, "get workspace fresh", &[]);

    // A saved edit is applied; an invalid one is kept in a file.
    let edit = |script: &str| {
        alice.run_with_env(&[("EDITOR", script), ("PATH", "/usr/bin:/bin")], "", "edit volume first")
    };
    let output = edit("sed -i s/sizeGB:.1/sizeGB:\\ 2/");
    assert!(output.code == Some(0) && output.stdout.contains("replaced"), "{output:?}");
    assert!(edit("true").stderr.contains("Nothing was changed"));
    let output = edit("sed -i s/sizeGB:/sise:/");
    check_failure(&output, USAGE, "edit", &["spec.sise", "rempart apply -f "]);
    let saved_path = output.stderr.trim().rsplit(' ').next().expect("a path").to_owned();
    std::fs::remove_file(saved_path).expect("it is kept");
    assert!(edit("false").code != Some(0));
    // All output can be applied again.
    for row in rempart_api::Kind::table().iter().filter(|row| row.scope == rempart_api::Scope::Workspace) {
        let all = alice.succeeds(&format!("list {} -o yaml", row.name));
        if !all.is_empty() {
            let output = apply(&all, "");
            assert_eq!(output.code, Some(0), "{}: {output:?}", row.name);
        }
    }
}
