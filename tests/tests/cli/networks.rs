//! Tests that instances get a network by default, and leave no network resources behind.

use serde_json::{Value, json};

use super::{CliUser, Fixture, NOT_FOUND, REFUSED, USAGE, check_failure};

/// Returns a table row as pairs of heading and cell.
fn row(user: &CliUser, list: &str, name: &str) -> Vec<(String, String)> {
    let table = user.succeeds(list);
    let mut lines = table.lines().map(|line| line.split("  ").map(str::trim).filter(|cell| !cell.is_empty()));
    let headings = lines.next().expect("headings").map(str::to_owned).collect::<Vec<_>>();
    let cells = lines.map(|line| line.map(str::to_owned).collect::<Vec<_>>()).find(|cells| cells[0] == name);
    headings.into_iter().zip(cells.unwrap_or_else(|| panic!("{name} is not in: {table}"))).collect()
}

pub(super) fn cell(user: &CliUser, list: &str, name: &str, heading: &str) -> String {
    let row = row(user, list, name);
    row.into_iter().find(|(known, _)| known == heading).unwrap_or_else(|| panic!("no {heading} in {list}")).1
}

pub(super) fn json_of(user: &CliUser, line: &str) -> Value {
    serde_json::from_str(&user.succeeds(&format!("{line} -o json"))).expect("pure JSON")
}

fn names(user: &CliUser, kind: &str) -> Vec<String> {
    let all = json_of(user, &format!("list {kind}"));
    let names = all.as_array().expect("a list").iter();
    names.map(|view| view["metadata"]["name"].as_str().expect("a name").to_owned()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn run_and_remove_manage_network_resources() {
    let fixture = Fixture::open().await;
    let alice = fixture.user("alice");
    assert_eq!(alice.pipes("metadata: {kind: workspace, name: images}", "apply -f -").code, Some(0));
    std::fs::write(alice.home.join("disk.raw"), vec![1; 1 << 20]).expect("written");
    alice.succeeds(
        "-w images image upload disk.raw --name disk --boot bios --initializer none --login-name admin",
    );

    default_network(&alice);
    public_addresses(&alice, &fixture.user("operator"));
    custom_networks(&alice);
    without_network_permissions(&fixture, &alice);
    default_network_is_deleted_with_workspace(&alice);
    super::workflows::check(&alice);
}

fn default_network(alice: &CliUser) {
    let run = "run web --image disk --no-wait --no-start --create-workspace";
    let output = alice.run(run);
    assert_eq!(output.code, Some(0), "{output:?}");
    assert!(output.stderr.contains("Creating network \"default\" in acme/demo"), "{output:?}");
    assert!(output.stderr.contains("seca.d2xs, the default"), "the default SKU must be reported: {output:?}");
    let subnet = &json_of(alice, "list subnets --network default")[0];
    assert_eq!(subnet["spec"]["zone"], "", "it serves every zone");
    let addresses = cell(alice, "list nics", "web", "ADDRESSES");
    assert!(addresses.starts_with("10.") && addresses.contains(",fd"), "one of each family: {addresses}");
    assert_eq!(cell(alice, "list vms", "web", "ADDRESSES"), addresses);
    assert_eq!(cell(alice, "get vm web", "web", "ADDRESSES"), addresses);
    let web = json_of(alice, "get vm web");
    assert!(web["status"]["addresses"].is_null(), "JSON output must be the unmodified API response");
    assert_eq!(web["annotations"]["rempart.login-name"], "admin", "the login name comes from the image");

    let again = alice.run(run);
    assert!(again.code == Some(0) && !again.stderr.contains("Creating "), "{again:?}");
    // The next command recreates missing parts of the default network.
    alice.succeeds("remove web --yes");
    assert_eq!(names(alice, "nics"), [""; 0]);
    alice.succeeds("delete subnet default --network default --yes");
    alice.succeeds(run);
    assert_eq!(cell(alice, "list nics", "web", "ADDRESSES").split(',').count(), 2);
    // An instance without a network stays that way, and is not given a partial one.
    alice.succeeds("run bare --image disk --no-wait --no-start --no-network");
    assert!(json_of(alice, "get vm bare")["spec"]["primaryNicRef"].is_null());
    alice.succeeds("run bare --image disk --no-wait --no-start");
    alice.fails(
        REFUSED,
        "run bare --image disk --no-wait --no-start --network default",
        &["primaryNicRef", "another name"],
    );
    assert_eq!(names(alice, "nics"), ["web"]);
    alice.succeeds("remove bare --yes");
}

fn public_addresses(alice: &CliUser, operator: &CliUser) {
    let run = "run pub --image disk --no-wait --no-start --public-ip";
    let pool = "metadata: {kind: address-pool, name: public}\nspec: {blocks: [203.0.113.0/24]}\n";
    let typed = pool.replace('\n', "\\n");
    alice.fails(REFUSED, run, &["no address pool for public IPv4", &typed, "rempart apply -f -"]);
    let output = operator.pipes(pool, "apply -f -");
    assert_eq!(output.code, Some(0), "the suggested command must work: {output:?}");
    alice.succeeds(run);
    let address = cell(alice, "list public-ips", "pub", "ADDRESS");
    assert!(address.starts_with("203.0.113."), "{address}");
    assert_eq!(cell(alice, "list public-ips", "pub", "ATTACHED-TO"), "pub");
    assert_eq!(cell(alice, "list nics", "pub", "PUBLIC-IPS"), "pub");
    assert!(cell(alice, "list vms", "pub", "ADDRESSES").starts_with(&format!("{address},10.")));

    // A public address is neither kept without being requested, nor created for an existing instance that has none.
    alice.succeeds("delete vm pub --yes");
    let without_public_ip = "run pub --image disk --no-wait --no-start";
    alice.fails(REFUSED, without_public_ip, &["NIC \"pub\"", "has a public address"]);
    alice.succeeds(run);
    let with_public_ip = "run web --image disk --no-wait --no-start --public-ip";
    alice.fails(REFUSED, with_public_ip, &["NIC \"web\"", "publicIpRefs"]);
    assert_eq!(names(alice, "public-ips"), ["pub"]);
    // Editing a NIC does not change its origin: it is still removed with its instance.
    let edited = json!({ "metadata": { "kind": "nic", "name": "pub" }, "spec": json_of(alice, "get nic pub")["spec"] });
    assert_eq!(alice.pipes(&edited.to_string(), "apply -f -").code, Some(0));

    alice.fails(REFUSED, "ssh pub", &["is off", "rempart start pub"]);
    alice.fails(USAGE, "ssh pub --user=-oProxyCommand=x", &["login name"]);
    alice.fails(USAGE, "ssh pub --proxy -- ls", &["--proxy"]);
    alice.fails(REFUSED, "ssh pub --proxy", &["SSH server", "instance \"pub\""]);
    alice.fails(USAGE, "ssh pub -o json", &["does not support JSON or YAML output"]);

    let own = "metadata: {kind: public-ip, name: mine}\nspec: {version: IPv4}\n";
    assert_eq!(alice.pipes(own, "apply -f -").code, Some(0));
    alice.fails(USAGE, "remove pub", &["NIC \"pub\"", "public IP \"pub\""]);
    // Its address moves to another NIC of the same machine, which `run` has not made.
    let spec_of = |kind: &str| json_of(alice, &format!("get {kind} pub"))["spec"].clone();
    let (mut first, mut instance_spec) = (spec_of("nic"), spec_of("vm"));
    let mut second = first.clone();
    second["addresses"] = json!([]);
    first["publicIpRefs"] = json!([]);
    instance_spec["additionalNicRefs"] = json!(["nics/second"]);
    for (kind, name, spec) in [("nic", "pub", first), ("nic", "second", second), ("vm", "pub", instance_spec)]
    {
        let body = json!({ "metadata": { "kind": kind, "name": name }, "spec": spec });
        let output = alice.pipes(&body.to_string(), "apply -f -");
        assert_eq!(output.code, Some(0), "{output:?}");
    }
    let output = alice.run("remove pub --yes");
    assert!(
        output.code == Some(0)
            && output.stderr.contains("public IP \"pub\" in acme/demo is kept: another resource uses it"),
        "{output:?}"
    );
    assert_eq!(names(alice, "nics"), ["second", "web"]);
    assert_eq!(names(alice, "public-ips"), ["mine", "pub"]);
    for line in ["delete nic second", "delete public-ip pub", "delete public-ip mine"] {
        alice.succeeds(&format!("{line} --yes"));
    }
}

fn custom_networks(alice: &CliUser) {
    alice.fails(USAGE, "run x --image disk --no-network --network front", &["--no-network"]);
    alice.fails(USAGE, "run x --image disk --no-network --public-ip", &["--no-network"]);
    alice.fails(NOT_FOUND, "run x --image disk --network front", &["network \"front\"", "list networks"]);
    let front = "
metadata: {kind: network, name: front}
spec: {cidr: {ipv4: 192.168.0.0/16}, skuRef: skus/n1k}
---
metadata: {kind: route-table, name: rt, network: front}
spec: {routes: [{destinationCidrBlock: 10.0.0.0/8, targetRef: 192.168.0.9}]}
---
metadata: {kind: subnet, name: of-b, network: front}
spec: {cidr: {ipv4: 192.168.7.0/24}, zone: b, routeTableRef: route-tables/rt}
---
metadata: {kind: security-group, name: closed}
spec: {}
";
    let output = alice.pipes(front, "apply -f -");
    assert_eq!(output.code, Some(0), "{output:?}");
    let other_zone = "run x --image disk --no-wait --no-start --zone a --network front";
    alice.fails(NOT_FOUND, other_zone, &["no subnet for zone a", "list subnets --network front"]);
    let missing = "run x --image disk --no-wait --no-start --zone b --network front --security-group nope";
    alice.fails(NOT_FOUND, missing, &["group \"nope\"", "does not exist", "list security-groups"]);
    assert!(
        !names(alice, "volumes").contains(&"x-boot".to_owned()),
        "nothing may be created before validation"
    );
    let misspelt = "metadata: {kind: security-group, name: wide}\nspec: {rules: [{direction: ingress, sourceRefs: [closed]}]}";
    check_failure(&alice.pipes(misspelt, "apply -f -"), USAGE, "apply", &["spec.rules[0].sourceRefs"]);
    alice
        .succeeds("run x --image disk --no-wait --no-start --zone b --network front --security-group closed");
    assert!(cell(alice, "list vms", "x", "ADDRESSES").starts_with("192.168.7."));
    let groups = &json_of(alice, "get nic x")["spec"]["securityGroupRefs"];
    assert!(
        groups.as_array().is_some_and(|groups| groups.len() == 1) && groups.to_string().contains("closed")
    );
    alice.succeeds("remove x --yes");

    // An unrelated NIC has the instance's name.
    let nic = "metadata: {kind: nic, name: y}\nspec: {subnetRef: networks/front/subnets/of-b}";
    assert_eq!(alice.pipes(nic, "apply -f -").code, Some(0));
    let run = "run y --image disk --no-wait --no-start";
    alice.fails(REFUSED, &format!("{run} --network default"), &["NIC \"y\"", "differs"]);
    alice.fails(NOT_FOUND, "get volume y-boot", &[]);
    let output = alice.run(run);
    assert!(output.code == Some(0) && output.stderr.contains("without a network"), "{output:?}");
    alice.succeeds("remove y --yes");
    alice.succeeds("delete nic y --yes");
}

/// Runs with the permissions of scripts that predate networks.
fn without_network_permissions(fixture: &Fixture, alice: &CliUser) {
    let all = |provider: &str| json!({ "provider": provider, "resources": ["*"], "verb": ["*"] });
    let permissions = json!([
        {
            "metadata": { "kind": "role", "name": "machines" },
            "spec": { "permissions": [all("seca.compute"), all("seca.storage"), all("seca.workspace")] },
        },
        {
            "metadata": { "kind": "role-assignment", "name": "bob" },
            "spec": { "subs": ["bob"], "roles": ["machines"], "scopes": [{}] },
        },
    ]);
    let output = alice.pipes(&permissions.to_string(), "apply -f -");
    assert_eq!(output.code, Some(0), "{output:?}");
    let bob = fixture.user("bob");
    let output = bob.run("run plain --image disk --no-wait --no-start");
    assert_eq!(output.code, Some(0), "{output:?}");
    assert!(
        output.stderr.contains("warning: instance \"plain\" in acme/demo is created without a network"),
        "{output:?}"
    );
    assert!(json_of(&bob, "get vm plain")["spec"]["primaryNicRef"].is_null());
    assert_eq!(cell(&bob, "list vms", "plain", "ADDRESSES"), "-");
    bob.fails(REFUSED, "run public --image disk --no-wait --no-start --public-ip", &["acme/demo"]);
    bob.fails(NOT_FOUND, "get volume public-boot", &[]);
    bob.succeeds("remove plain --yes");
}

fn default_network_is_deleted_with_workspace(alice: &CliUser) {
    alice.fails(REFUSED, "delete workspace demo --yes", &["still contains", "instance \"web\""]);
    assert!(
        names(alice, "networks").contains(&"default".to_owned()),
        "nothing is touched while there is more"
    );
    // Delete as a script would that is unaware of NICs.
    alice.succeeds("delete vm web --yes");
    alice.succeeds("delete volume web-boot --yes");
    alice.fails(REFUSED, "delete workspace demo --yes", &["still contains", "front"]);
    assert_eq!(names(alice, "nics"), ["web"]);
    for line in [
        "delete subnet of-b --network front",
        "delete route-table rt --network front",
        "delete network front",
    ] {
        alice.succeeds(&format!("{line} --yes"));
    }
    alice.succeeds("delete security-group closed --yes");
    let output = alice.run("delete workspace demo --yes");
    assert_eq!(output.code, Some(0), "{output:?}");
    assert!(output.stderr.contains("Deleted network \"default\" in acme/demo"), "{output:?}");
    alice.fails(NOT_FOUND, "list networks", &[]);
}
