//! Tests the commands that change one aspect of existing resources: firewall rules, public IPs, NICs, deletion protection, SSH keys
//! and backup schedules. They share one controller, without a host.

use rempart_api::portability::SERIAL;
use rempart_api::protection::DELETION_PROTECTION;
use serde_json::{Value, json};

use super::networks::{cell, json_of};
use super::rebuild::apply;
use super::{CliUser, Fixture, NOT_FOUND, REFUSED, USAGE, check_failure};

const KEY: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIEYwoPhjPYv0GMhyOWGcTzhYQnAT8jdvyYmNV7bpKcjM a@b";

#[tokio::test(flavor = "multi_thread")]
async fn everyday_commands_change_resources() {
    let fixture = Fixture::open().await;
    let alice = fixture.user("alice");
    apply(
        &fixture.user("operator"),
        "metadata: {kind: address-pool, name: public}\nspec: {blocks: [203.0.113.0/24]}",
    );
    alice.succeeds("create workspace demo");
    std::fs::write(alice.home.join("disk.raw"), vec![1; 1 << 20]).expect("the disk is written");
    alice.succeeds("image upload disk.raw --name disk --boot bios --initializer none");
    for name in ["one", "two"] {
        alice.succeeds(&format!("run {name} --image disk --no-start --no-wait"));
    }

    adding_rules(&alice);
    removing_rules(&alice);
    concurrent_rules(&alice);
    nics(&alice);
    public_ips(&alice);
    deletion_protection(&alice);
    ssh_keys(&alice);
    backup_schedules(&alice);
}

/// Asserts that a command succeeds with `expected` on standard error.
fn notes(user: &CliUser, line: &str, expected: &str) {
    let output = user.run(line);
    assert!(output.code == Some(0) && output.stderr.contains(expected), "{line}: {output:?}");
}

fn version(user: &CliUser, resource: &str) -> Value {
    json_of(user, &format!("get {resource}"))["metadata"]["resourceVersion"].clone()
}

/// Returns the direction and shorthand of each rule of a group.
fn rules(user: &CliUser, group: &str) -> Vec<String> {
    let table = user.succeeds(&format!("security-group rules {group}"));
    let row = |line: &str| line.split_whitespace().skip(1).take(2).collect::<Vec<_>>().join(" ");
    table.lines().skip(1).map(row).collect()
}

/// Returns the names in a reference, or in a list of references.
fn names(references: &Value) -> Vec<&str> {
    let all = references.as_array().map_or(std::slice::from_ref(references), Vec::as_slice);
    all.iter().filter_map(|reference| reference["resource"].as_str()?.rsplit('/').next()).collect()
}

fn adding_rules(alice: &CliUser) {
    alice.succeeds("create security-group db --allow tcp:22@192.0.2.7");
    alice.succeeds("label sg db tier=data");
    alice.succeeds("sg add-rule db tcp:5432@default udp:8000-8100@10.0.0.0/8,instances/one icmp:8");
    alice.succeeds("sg add-rule db tcp+udp:53,853 --outbound --description dns");
    let expected = [
        "inbound tcp:22@192.0.2.7/32",
        "outbound any",
        "inbound tcp:5432@default",
        "inbound udp:8000-8100@10.0.0.0/8,instances/one",
        "inbound icmp:8/0",
        "outbound tcp+udp:53,853",
    ];
    assert_eq!(rules(alice, "db"), expected);
    assert_eq!(cell(alice, "sg rules db", "6", "DESCRIPTION"), "dns");
    assert_eq!(json_of(alice, "sg rules db")[3]["ports"], json!([{ "from": 8000, "to": 8100 }]));
    assert_eq!(json_of(alice, "get sg db")["labels"]["tier"], "data");

    let before = version(alice, "sg db");
    notes(alice, "sg add-rule db TCP:22-22@192.0.2.7/32", "already has the inbound rule");
    alice.fails(USAGE, "sg add-rule db tcp:90-80", &["second port", "PROTOCOL[:PORTS][@PEERS]"]);
    alice.fails(USAGE, "sg add-rule db 443", &["tcp:443"]);
    alice.fails(REFUSED, "sg add-rule db tcp:1 tcp:2@nobody", &["nobody", "does not exist"]);
    alice.fails(REFUSED, "sg add-rule db tcp:1@192.0.2", &["\"192.0.2\""]);
    alice.fails(NOT_FOUND, "sg add-rule nothing tcp:1", &["security group \"nothing\""]);
    assert_eq!(version(alice, "sg db"), before, "none of these writes");
}

fn removing_rules(alice: &CliUser) {
    let before = version(alice, "sg db");
    let listing = ["no inbound rule tcp:22", "tcp:22@192.0.2.7/32", "remove-rule db NUMBER"];
    alice.fails(NOT_FOUND, "sg remove-rule db icmp:8 tcp:22", &listing);
    alice.fails(NOT_FOUND, "sg remove-rule db any", &["no inbound rule any"]);
    alice.fails(NOT_FOUND, "sg remove-rule db 1 7", &["no rule 7", "Nothing was changed"]);
    alice.fails(USAGE, "sg remove-rule db 0", &["start at 1"]);
    assert_eq!(version(alice, "sg db"), before, "none of these writes");

    // All numbers refer to the listing before the command.
    alice.succeeds("sg remove-rule db 1 3 1 udp:8000-8100@instances/one,10.0.0.0/8");
    assert_eq!(rules(alice, "db"), ["outbound any", "inbound icmp:8/0", "outbound tcp+udp:53,853"]);
    notes(alice, "sg remove-rule db any tcp+udp:853,53 --outbound", "no outbound rule remains");
    assert_eq!(rules(alice, "db"), ["inbound icmp:8/0"]);

    apply(
        alice,
        "metadata: {kind: security-group-rule, name: ssh}
spec: {direction: ingress, protocol: tcp, ports: {from: 22}}
---
metadata: {kind: security-group, name: sharing}
spec: {rules: [{direction: egress}], ruleRefs: [security-group-rules/ssh]}",
    );
    assert_eq!(cell(alice, "sg rules sharing", "2", "SHARED-RULE"), "ssh");
    alice.succeeds("sg remove-rule sharing 2");
    assert_eq!(rules(alice, "sharing"), ["outbound any"]);
    alice.succeeds("get security-group-rule ssh");
}

fn concurrent_rules(alice: &CliUser) {
    // Each conflict means that another writer has finished, so four writers stay within the five attempts.
    std::thread::scope(|scope| {
        for port in 1..=4 {
            scope.spawn(move || alice.succeeds(&format!("sg add-rule sharing tcp:{port}")));
        }
    });
    let mut all = rules(alice, "sharing");
    all.sort();
    assert_eq!(all, ["inbound tcp:1", "inbound tcp:2", "inbound tcp:3", "inbound tcp:4", "outbound any"]);
}

fn nics(alice: &CliUser) {
    let additional = |instance: &str| {
        names(&json_of(alice, &format!("get vm {instance}"))["spec"]["additionalNicRefs"]).join(",")
    };
    alice.succeeds("create network back --cidr 10.20.0.0/16");
    let attach = "nic attach one spare --network back --security-group db --no-wait";
    let plan = alice.succeeds(&format!("{attach} --dry-run"));
    assert!(plan.lines().any(|line| line.starts_with("create") && line.contains("spare")), "{plan}");
    alice.fails(NOT_FOUND, "get nic spare", &[]);
    alice.succeeds(attach);
    assert_eq!(additional("one"), "spare");
    let nic = json_of(alice, "get nic spare");
    assert_eq!(names(&nic["spec"]["securityGroupRefs"]), ["db"]);
    assert!(cell(alice, "get nic spare", "spare", "ADDRESSES").starts_with("10.20."));

    alice.fails(REFUSED, "nic attach two spare --no-wait", &["spare"]);
    alice.fails(NOT_FOUND, "nic attach nothing --no-wait", &["nothing"]);
    alice.fails(USAGE, "nic detach one", &["<NIC>"]);
    alice.succeeds("nic detach one spare --no-wait");
    alice.succeeds("nic attach two spare --no-wait");
    assert_eq!([additional("one"), additional("two")], ["", "spare"]);
    assert_eq!(json_of(alice, "get nic spare")["status"]["addresses"], nic["status"]["addresses"]);

    // The message names the NIC that the server has named.
    let output = alice.run("nic attach one --no-wait");
    let created = additional("one");
    assert!(created.starts_with("one"), "{created}: {output:?}");
    assert!(output.stderr.contains(&format!("NIC {created:?} in acme/demo is being attached")), "{output:?}");
}

fn public_ips(alice: &CliUser) {
    let address = json_of(alice, "create public-ip www")["status"]["ipAddress"].clone();
    let holders = || {
        let has_address = |nic: &&str| cell(alice, "list nics", nic, "PUBLIC-IPS") == "www";
        ["one", "two", "spare"].into_iter().filter(has_address).collect::<Vec<_>>()
    };
    let moved = json_of(alice, "public-ip move www --instance one");
    assert_eq!(names(&moved["status"]["attachedTo"]), ["one"]);
    alice.succeeds("public-ip move www --instance two --dry-run");
    alice.fails(USAGE, "public-ip move www", &["--instance", "--nic"]);
    alice.fails(USAGE, "public-ip move www --instance two --nic spare", &["cannot be used with"]);
    alice.fails(NOT_FOUND, "public-ip move nothing --instance two", &["nothing"]);
    let output = alice.run("public-ip move www --instance nothing");
    assert!(
        matches!(output.code, Some(NOT_FOUND | REFUSED)) && output.stderr.contains("nothing"),
        "{output:?}"
    );
    assert_eq!(holders(), ["one"]);

    alice.succeeds("public-ip move www --nic spare");
    assert_eq!(holders(), ["spare"]);
    for _ in 0..2 {
        let status = &json_of(alice, "public-ip detach www")["status"];
        assert_eq!((&status["attachedTo"], &status["ipAddress"]), (&Value::Null, &address));
    }
}

fn deletion_protection(alice: &CliUser) {
    let digits = "0123456789abcdef0123";
    let volume = json!({
        "metadata": { "kind": "volume", "name": "data" },
        "extensions": { SERIAL: digits },
        "spec": { "sizeGB": 1, "skuRef": "skus/le500" },
    });
    apply(alice, &volume.to_string());
    alice.fails(USAGE, "protect network back", &["networks have no deletion protection", "volumes"]);
    alice.fails(NOT_FOUND, "protect volume data nothing", &["\"nothing\"", "Nothing was changed"]);
    notes(alice, "unprotect volume data", "already off");
    let protected = json_of(alice, "volume protect data");
    assert_eq!(protected["extensions"], json!({ SERIAL: digits, DELETION_PROTECTION: "on" }));
    let dry_run = alice.pipes(&volume.to_string(), "apply -f - --dry-run");
    assert!(dry_run.stdout.contains("would stay as it is"), "{dry_run:?}");
    apply(alice, &volume.to_string());
    notes(alice, "protect volume data", "already on");

    for (noun, name) in [("volume", "data"), ("public-ip", "www"), ("instance", "two")] {
        let delete = format!("{noun} delete {name} --yes --no-wait");
        alice.succeeds(&format!("{noun} protect {name}"));
        alice.fails(REFUSED, &delete, &[name, "protect"]);
        alice.succeeds(&format!("unprotect {noun} {name}"));
        alice.succeeds(&delete);
    }
}

fn ssh_keys(alice: &CliUser) {
    let write = |name: &str, text: &str| std::fs::write(alice.home.join(name), text).expect("it is written");
    alice.fails(USAGE, "ssh-key add laptop", &["~/.ssh", "ssh-keygen"]);
    std::fs::create_dir(alice.home.join(".ssh")).expect("a directory");
    write(".ssh/id_ed25519.pub", &format!("{KEY}\n"));
    write("private", "-----BEGIN OPENSSH PRIVATE KEY-----\nx\n");
    write("several", &format!("{KEY}\n{KEY}2\n"));
    alice.fails(USAGE, "ssh-key add laptop private", &["private key", "private.pub"]);
    alice.fails(USAGE, "ssh-key add laptop several", &["2 keys"]);
    alice.fails(USAGE, "ssh-key add laptop missing.pub", &["missing.pub", "not found"]);
    assert_eq!(json_of(alice, "ssh-key list"), json!([]));

    let added = json_of(alice, "ssh-key add laptop");
    assert_eq!(added["spec"]["publicKey"], KEY);
    assert!(
        added["status"]["fingerprint"].as_str().is_some_and(|text| text.starts_with("SHA256:")),
        "{added}"
    );
    notes(alice, "ssh-key add laptop", "already exists with this key");
    let other = KEY.replace("EYwo", "EYwp");
    let line = "ssh-key add laptop -";
    check_failure(&alice.pipes(&other, line), REFUSED, line, &["different key", "ssh-key delete laptop"]);
    assert_eq!(json_of(alice, "ssh-key get laptop")["spec"]["publicKey"], KEY);
    alice.succeeds("ssh-key delete laptop --yes");
    alice.fails(NOT_FOUND, "ssh-key get laptop", &["\"laptop\""]);
}

fn backup_schedules(alice: &CliUser) {
    let set =
        |options: &str| json_of(alice, &format!("backup-schedule set nightly {options}"))["spec"].clone();
    let retention = "--keep-daily 7 --keep-weekly 4 --keep-monthly 6";
    alice.fails(NOT_FOUND, "backup-schedule set nightly --at 02:30", &["does not exist", "--all-instances"]);
    let mut expected = json!({
        "allInstances": true, "at": "02:30", "timeZone": "Europe/Paris", "everyHours": 24,
        "keep": 14, "keepDaily": 7, "keepWeekly": 4, "keepMonthly": 6,
    });
    assert_eq!(set(&format!("--all-instances --at 2:30 --time-zone Europe/Paris {retention}")), expected);
    (expected["everyHours"], expected["quiesce"]) = (json!(6), json!(true));
    assert_eq!(set("--every-hours 6 --quiesce"), expected);

    let before = version(alice, "backup-schedule nightly");
    notes(alice, "backup-schedule set nightly --keep-daily 7", "Nothing to change");
    for (code, options, message) in [
        (USAGE, "--at 24:00", "00:00 to 23:59"),
        (USAGE, "--keep 0", "--keep"),
        (USAGE, "--all-instances --instance one", "cannot be used with"),
        (USAGE, "--target a --bucket b", "cannot be used with"),
        (REFUSED, "--time-zone Europe/Atlantis", "--time-zone:"),
        (REFUSED, "--every-hours 5", "--every-hours:"),
        (REFUSED, "--instance nothing", "nothing"),
        (REFUSED, "--bucket nothing", "nothing"),
    ] {
        alice.fails(code, &format!("backup-schedule set nightly {options}"), &[message]);
    }
    assert_eq!(version(alice, "backup-schedule nightly"), before, "none of these writes");

    let spec = set("--instance one --volume one-boot");
    assert_eq!([names(&spec["instanceRefs"]), names(&spec["blockStorageRefs"])], [["one"], ["one-boot"]]);
    assert_eq!(spec["allInstances"], Value::Null);
    assert_eq!(
        set("--all-volumes --at any --no-quiesce --keep 3 --keep-weekly 0 --keep-monthly 0"),
        json!({ "timeZone": "Europe/Paris", "everyHours": 6, "keep": 3, "keepDaily": 7, "allVolumes": true })
    );
}
