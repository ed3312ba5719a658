//! An assistant runs the server's workflows, with the same results over standard I/O and HTTP.

use rempart_api::protection::{DELETION_PROTECTION, ON};
use rempart_tests::WAIT_TIMEOUT;
use serde_json::{Value, json};

use super::super::{CliUser, Fixture, NOT_FOUND};
use super::{Assistant, tool_at};

const KEY: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIEYwoPhjPYv0GMhyOWGcTzhYQnAT8jdvyYmNV7bpKcjM a@b";

/// An assistant's connection to one of the two servers.
enum Transport<'a> {
    Stdio(&'a mut Assistant),
    Http(&'a Fixture, &'a str),
}

impl Transport<'_> {
    /// Returns the name of the resources that this assistant works on.
    fn name(&self) -> &'static str {
        match self {
            Transport::Stdio(_) => "local",
            Transport::Http(..) => "remote",
        }
    }

    async fn call(&mut self, tool: &str, arguments: Value) -> (bool, String) {
        match self {
            Transport::Stdio(assistant) => assistant.call_tool(tool, &arguments),
            Transport::Http(fixture, url) => tool_at(fixture, url, "alice", tool, arguments).await,
        }
    }

    /// Plans a change, checks its description, and returns the arguments of `carry_out`.
    async fn plan(&mut self, arguments: Value, expected: &[&str]) -> Value {
        let (ok, text) = self.call("plan", arguments).await;
        assert!(ok && expected.iter().all(|part| text.contains(part)), "{expected:?}: {text}");
        assert!(!text.contains("hunter2"), "{text}");
        json!({ "id": text.rsplit(' ').next().expect("an id") })
    }

    /// Carries out a plan, and checks that this works only once.
    async fn carry_out(&mut self, plan: Value) {
        let (ok, text) = self.call("carry_out", plan.clone()).await;
        assert!(ok, "{text}");
        let (ok, text) = self.call("carry_out", plan).await;
        assert!(!ok, "{text}");
    }

    async fn is_refused(&mut self, tool: &str, arguments: Value, expected: &str) {
        let (ok, text) = self.call(tool, arguments).await;
        assert!(!ok && text.contains(expected), "{expected}: {text}");
    }

    fn action(&self, action: &str, options: &Value) -> Value {
        json!({ "action": action, "kind": "vm", "name": self.name(), "options": options })
    }
}

fn json_of(alice: &CliUser, resource: &str) -> Value {
    serde_json::from_str(&alice.succeeds(&format!("get {resource} -o json"))).expect("pure JSON")
}

fn apply(alice: &CliUser, document: &Value) {
    let output = alice.pipes(&document.to_string(), "apply -f -");
    assert_eq!(output.code, Some(0), "{output:?}");
}

async fn wait_until_gone(alice: &CliUser, resource: &str) {
    let is_gone = || alice.run(&format!("get {resource}")).code == Some(NOT_FOUND);
    rempart_tests::until(&format!("the deletion of {resource}"), WAIT_TIMEOUT, is_gone).await;
}

/// Must make the cluster's first assistant calls, because the journal records only 20 per second.
pub(super) async fn check(fixture: &Fixture, alice: &CliUser, local: &mut Assistant, url: &str) {
    std::fs::write(alice.home.join("disk.raw"), vec![1; 1 << 20]).expect("written");
    alice.succeeds("image upload disk.raw --name disk --boot bios --initializer none");
    apply(
        alice,
        &json!({ "metadata": { "kind": "ssh-key", "name": "laptop" }, "spec": { "publicKey": KEY } }),
    );
    let mut assistants = [Transport::Stdio(local), Transport::Http(fixture, url)];
    for assistant in &mut assistants {
        network_creation_is_audited(fixture, assistant).await;
    }
    for assistant in &mut assistants {
        launch_uses_stored_keys_and_hides_user_data(alice, assistant).await;
        resize_and_rebuild_need_a_current_plan(alice, assistant).await;
        deletion_keeps_protected_parts(alice, assistant).await;
    }
}

async fn network_creation_is_audited(fixture: &Fixture, assistant: &mut Transport<'_>) {
    let name = assistant.name();
    let create = json!({ "action": "create-network", "kind": "network", "name": name });
    let plan = assistant.plan(create, &["- create network", "- create subnet"]).await;
    assistant.carry_out(plan).await;
    let journal = fixture.cluster.layout.data_dir(1).join("audit/assistants.jsonl");
    let journal = std::fs::read_to_string(journal).expect("a journal");
    let path = format!("/networks/{name}/create-network");
    let calls: Vec<&str> = journal.lines().filter(|line| line.contains(&path)).collect();
    assert!(calls.len() == 2 && calls.iter().all(|line| line.contains("\"alice\"")), "{journal}");
    assert!(calls[0].contains("\"status\":200") && calls[1].contains("\"status\":202"), "{journal}");
}

async fn launch_uses_stored_keys_and_hides_user_data(alice: &CliUser, assistant: &mut Transport<'_>) {
    let name = assistant.name();
    // Longer than a plan id may be.
    let user_data = format!("#cloud-config\npassword: hunter2\n#{}\n", "-".repeat(5000));
    let options = json!({
        "image": "disk", "sshKeyNames": ["laptop"], "userData": user_data, "network": { "name": name }, "stopped": true,
        "dataVolumes": [{ "name": format!("{name}-data"), "sizeGB": 1 }],
    });
    let boot = format!("- create volume \"{name}-boot\" in acme/demo");
    let mut plan = assistant.plan(assistant.action("launch", &options), &[&boot, "userData is set"]).await;
    alice.fails(NOT_FOUND, &format!("get volume {name}-boot"), &[]);
    if matches!(assistant, Transport::Http(..)) {
        assistant.is_refused("carry_out", plan.clone(), "userData").await;
        plan["userData"] = json!("#cloud-config\npassword: other\n");
        assistant.is_refused("carry_out", plan.clone(), "userData").await;
        plan["userData"] = json!(user_data);
    }
    assistant.carry_out(plan).await;
    let spec = &json_of(alice, &format!("vm {name}"))["spec"];
    assert_eq!((&spec["sshKeys"], &spec["userData"]), (&json!([KEY]), &json!(user_data)));
    assistant.is_refused("plan", assistant.action("launch", &options), "would be refused").await;
    let restore =
        json!({ "action": "restore", "kind": "vm", "name": "copy", "options": { "backup": "nightly" } });
    assistant.is_refused("plan", restore, "nightly").await;
}

async fn resize_and_rebuild_need_a_current_plan(alice: &CliUser, assistant: &mut Transport<'_>) {
    let name = assistant.name();
    let spec = || json_of(alice, &format!("vm {name}"))["spec"].take();
    let resize = assistant.action("resize", &json!({ "sku": "seca.dxs" }));
    let stale = assistant.plan(resize.clone(), &["sku: \"seca.dxs\"", "- change instance"]).await;
    alice.succeeds(&format!("label vm {name} tier=web"));
    assistant.is_refused("carry_out", stale, "Plan the change again").await;
    let plan = assistant.plan(resize, &[]).await;
    assistant.carry_out(plan).await;
    assert!(spec()["skuRef"].to_string().contains("dxs"), "{}", spec());

    let loss = format!("- delete volume \"{name}-boot\" in acme/demo; its data is permanently lost");
    let plan = assistant.plan(assistant.action("rebuild", &json!({})), &[&loss]).await;
    assistant.carry_out(plan).await;
    wait_until_gone(alice, &format!("volume {name}-boot")).await;
    assert!(spec()["bootVolume"].to_string().contains("-boot-2"), "{}", spec());
}

async fn deletion_keeps_protected_parts(alice: &CliUser, assistant: &mut Transport<'_>) {
    let name = assistant.name();
    let (delete, data) = (assistant.action("delete-with-parts", &json!({})), format!("{name}-data"));
    let (metadata, sources) =
        (json!({ "kind": "backup-schedule", "name": name }), [format!("instances/{name}")]);
    apply(alice, &json!({ "metadata": metadata, "spec": { "instanceRefs": sources } }));
    let warning = "will no longer back it up";
    assistant
        .plan(json!({ "action": "delete", "kind": "vm", "name": name }), &["addresses are kept", warning])
        .await;
    assert!(alice.run(&format!("delete vm {name}")).stderr.contains(warning), "the CLI warns before it asks");
    alice.succeeds(&format!("delete backup-schedule {name} --yes"));
    let stale = assistant.plan(delete.clone(), &[&format!("- delete volume \"{data}\"")]).await;
    let mut volume = json_of(alice, &format!("volume {data}"));
    volume["extensions"][DELETION_PROTECTION] = json!(ON);
    apply(alice, &volume);
    // The instance is unchanged, so only the server's comparison with the dry run can refuse this.
    assert!(!assistant.call("carry_out", stale).await.0);

    volume["spec"]["sizeGB"] = json!(2);
    let write = json!({ "action": "write", "kind": "volume", "name": data, "spec": volume["spec"] });
    let plan = assistant.plan(write, &["sizeGB from 1 to 2"]).await;
    assistant.carry_out(plan).await;
    let kept = format!("- keep volume \"{data}\" in acme/demo, because it has deletion protection");
    let plan = assistant.plan(delete, &[&kept, "- delete instance", "- delete nic"]).await;
    assistant.carry_out(plan).await;
    for gone in [format!("vm {name}"), format!("nic {name}"), format!("volume {name}-boot-2")] {
        wait_until_gone(alice, &gone).await;
    }
    assert_eq!(json_of(alice, &format!("volume {data}"))["extensions"][DELETION_PROTECTION], ON);
    let delete = json!({ "action": "delete", "kind": "volume", "name": data });
    assistant.is_refused("plan", delete, "deletion protection").await;
}
