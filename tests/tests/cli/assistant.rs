//! Tests `rempart mcp` over its line protocol as an assistant uses it, and `rempart dependence`, which needs no server.

mod workflows;

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

use rempart_api::assistant::PATH;
use rempart_tests::binary;
use serde_json::{Value, json};

use super::{CliUser, Fixture, USAGE};

/// An assistant with its server.
struct Assistant {
    server: Child,
    stdin: Option<ChildStdin>,
    stdout: BufReader<ChildStdout>,
    calls: u64,
}

impl Assistant {
    fn start(user: &CliUser, options: &[&str]) -> Assistant {
        let mut command = Command::new(binary("rempart").expect("it is built"));
        command.arg("mcp").args(options).env_clear().env("HOME", &user.home);
        let mut server = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it starts");
        let (to, from) = (server.stdin.take(), BufReader::new(server.stdout.take().expect("a pipe")));
        let mut assistant = Assistant { server, stdin: to, stdout: from, calls: 0 };
        let hello = json!({ "protocolVersion": "2025-06-18", "capabilities": {}, "clientInfo": { "name": "test", "version": "1" } });
        let welcome = assistant.request("initialize", &hello);
        assert_eq!(welcome["serverInfo"]["name"], "rempart", "{welcome}");
        assistant.send(&json!({ "jsonrpc": "2.0", "method": "notifications/initialized" }));
        assistant
    }

    fn send(&mut self, message: &Value) {
        writeln!(self.stdin.as_mut().expect("a pipe"), "{message}").expect("it listens");
    }

    fn request(&mut self, method: &str, params: &Value) -> Value {
        self.calls += 1;
        self.send(&json!({ "jsonrpc": "2.0", "id": self.calls, "method": method, "params": params }));
        let mut line = String::new();
        self.stdout.read_line(&mut line).expect("an answer");
        let answer: Value = serde_json::from_str(&line).unwrap_or_else(|error| panic!("{error}: {line}"));
        assert_eq!(answer["id"], self.calls, "{answer}");
        answer["result"].clone()
    }

    fn tools(&mut self) -> Vec<String> {
        let tools = self.request("tools/list", &json!({}));
        let tools = tools["tools"].as_array().expect("tools").iter();
        tools.map(|tool| tool["name"].as_str().expect("a name").to_owned()).collect()
    }

    /// Calls a tool, and returns whether it succeeded and its output.
    fn call_tool(&mut self, tool: &str, arguments: &Value) -> (bool, String) {
        let answer = self.request("tools/call", &json!({ "name": tool, "arguments": arguments }));
        let text = answer["content"][0]["text"].as_str().expect("text").to_owned();
        (answer["isError"] != true, text)
    }

    /// Closes the server's input and checks that it exits successfully.
    fn shut_down(mut self) {
        self.stdin = None;
        assert!(self.server.wait().expect("it ends").success());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn mcp_changes_require_allow_changes() {
    let fixture = Fixture::open().await;
    let alice = fixture.user("alice");
    alice.succeeds("create workspace demo");
    alice.succeeds("create security-group front");

    let mut reader = Assistant::start(&alice, &[]);
    assert_eq!(reader.tools(), ["list", "get", "explain", "trace", "logs"]);
    let (ok, groups) = reader.call_tool("list", &json!({ "kind": "security-group" }));
    assert!(ok && groups.contains("front"), "{groups}");
    let delete = json!({ "action": "delete", "kind": "workspace", "name": "demo" });
    let launch = json!({ "action": "launch", "kind": "vm", "name": "web", "options": { "image": "disk" } });
    for change in [delete, launch] {
        let (ok, text) = reader.call_tool("plan", &change);
        assert!(!ok && text.contains("--allow-changes"), "{text}");
    }
    let (ok, text) = reader.call_tool("explain", &json!({ "kind": "vmm", "name": "x" }));
    assert!(!ok && text.contains("vm"), "{text}");
    reader.shut_down();

    let mut changer = Assistant::start(&alice, &["--allow-changes"]);
    assert!(changer.tools().len() <= 10);
    let plan = json!({ "action": "delete", "kind": "security-group", "name": "front" });
    let id = |text: &str| text.rsplit(' ').next().expect("an id").to_owned();
    let (ok, text) = changer.call_tool("plan", &plan);
    assert!(ok && text.contains("would be deleted"), "{text}");
    let write = json!({ "action": "write", "kind": "sg", "name": "front", "spec": { "rules": [{ "direction": "ingress" }] } });
    let (_, change) = changer.call_tool("plan", &write);
    assert!(change.contains("rules loses {\"direction\":\"egress\"}"), "{change}");
    // A plan changes nothing, and becomes invalid when the resource changes.
    alice.succeeds("label security-group front tier=web");
    let (ok, text) = changer.call_tool("carry_out", &json!({ "id": id(&text) }));
    assert!(!ok, "{text}");
    alice.succeeds("get security-group front");
    let (_, text) = changer.call_tool("plan", &plan);
    let (ok, done) = changer.call_tool("carry_out", &json!({ "id": id(&text) }));
    assert!(ok, "{done}");
    let (ok, repeated) = changer.call_tool("carry_out", &json!({ "id": id(&text) }));
    assert!(!ok && repeated.contains("can be used once"), "{repeated}");
    changer.shut_down();
}

#[test]
fn dependence_report_works_offline_and_verifies() {
    let dir = tempfile::tempdir().expect("a directory");
    let user = CliUser::at(&dir.path().join("p"));
    let bill = "BilledCost,BillingCurrency,BillingPeriodStart,ProviderName,ServiceName\n\
                75,EUR,2026-09-01,AWS,Amazon Elastic Compute Cloud\n25,EUR,2026-09-01,OVHcloud,Instances\n";
    std::fs::write(user.home.join("bill.csv"), bill).expect("written");
    let output = user.succeeds("dependence bill.csv --page report.html");
    assert!(output.contains("United States") && output.contains("75.0"), "{output}");
    assert!(user.succeeds("dependence verify report.html bill.csv").contains("same report"));
    assert_eq!(user.succeeds("dependence rows --where provider=aws bill.csv").lines().count(), 2);

    std::fs::write(user.home.join("bill.csv"), bill.replace("75", "74")).expect("written");
    let output = user.run("dependence verify report.html bill.csv");
    assert!(output.code == Some(1) && output.stdout.contains("/pictures/0/foreign/amount"), "{output:?}");
    std::fs::write(user.home.join("ledger.csv"), "Supplier,Amount,Currency\nAmazon Web Services,74,EUR\n")
        .expect("written");
    user.fails(USAGE, "dependence bill.csv ledger.csv", &["may count twice", "--allow-overlap"]);
    user.succeeds("dependence bill.csv ledger.csv --allow-overlap");
    let list = "Supplier,Amount,Currency\nAdobe,70,EUR\nHetzner,25,EUR\nTotal general,100,EUR\n";
    std::fs::write(user.home.join("list.csv"), list).expect("written");
    user.fails(USAGE, "dependence list.csv", &["line 4", "--count-doubtful-rows"]);
    user.succeeds("dependence list.csv --count-doubtful-rows");
    user.fails(USAGE, "dependence none.csv", &["none.csv", "file not found"]);
    let output = user.run("dependence verify report.html none.csv --language fr");
    assert!(
        output.code == Some(2) && output.stderr.contains("erreur : impossible de lire none.csv"),
        "{output:?}"
    );
}

async fn message_to(fixture: &Fixture, url: &str, subject: &str, method: &str, params: Value) -> Value {
    let message = json!({ "jsonrpc": "2.0", "id": 1, "method": method, "params": params });
    let request = reqwest::Client::new().post(url).bearer_auth(fixture.token(subject)).json(&message);
    let request = request.header("accept", "application/json, text/event-stream");
    let answer: Value =
        request.send().await.expect("an answer").json().await.expect("it is a message of the protocol");
    answer["result"].clone()
}

async fn tool_at(
    fixture: &Fixture,
    url: &str,
    subject: &str,
    tool: &str,
    arguments: Value,
) -> (bool, String) {
    let answer =
        message_to(fixture, url, subject, "tools/call", json!({ "name": tool, "arguments": arguments }))
            .await;
    (answer["isError"] != true, answer["content"][0]["text"].as_str().expect("text").to_owned())
}

async fn cross_origin_requests_are_refused(fixture: &Fixture, url: &str) {
    let own = fixture.cluster.layout.url(1);
    let other_port = format!("{}:1", own.rsplit_once(':').expect("a port").0);
    for (origin, status) in [(&*own, 200), ("https://other.example", 403), (&*other_port, 403), ("null", 403)]
    {
        let message = json!({ "jsonrpc": "2.0", "id": 1, "method": "tools/list", "params": {} });
        let request = reqwest::Client::new().post(url).bearer_auth(fixture.token("alice")).json(&message);
        let request =
            request.header("accept", "application/json, text/event-stream").header("origin", origin);
        assert_eq!(request.send().await.expect("an answer").status(), status, "{origin}");
    }
}

/// Tests MCP over HTTP, where an assistant needs only a controller's URL and a token.
#[tokio::test(flavor = "multi_thread")]
async fn mcp_over_http_uses_the_tokens_permissions() {
    let fixture = Fixture::open().await;
    let alice = fixture.user("alice");
    alice.succeeds("create workspace demo");
    alice.succeeds("create security-group front");
    let url = format!("{}{PATH}?tenant=acme&workspace=demo", fixture.cluster.layout.url(1));
    let calls = async |subject, tool, arguments| tool_at(&fixture, &url, subject, tool, arguments).await;

    let tools = message_to(&fixture, &url, "alice", "tools/list", json!({})).await;
    let tools = tools["tools"].as_array().expect("tools");
    assert!(tools.len() == 5 && tools.iter().all(|tool| tool["annotations"]["readOnlyHint"] == true));
    let (ok, groups) = calls("alice", "list", json!({ "kind": "sg" })).await;
    assert!(ok && groups.contains("front") && groups.contains("effectiveRules"), "{groups}");
    cross_origin_requests_are_refused(&fixture, &url).await;
    let front = json!({ "kind": "security-group", "name": "front" });
    let (ok, explanation) = calls("alice", "explain", front.clone()).await;
    assert!(ok && explanation.contains("\"state\":\"active\""), "{explanation}");
    let (ok, why) = calls("alice", "get", json!({ "kind": "subnet", "name": "x" })).await;
    assert!(!ok && why.contains("networks/NAME/subnets/x"), "{why}");
    let (ok, why) = calls("mallory", "get", front).await;
    assert!(!ok && !why.contains("front"), "{why}");

    // Changes require the user's opt-in in the URL, and two steps.
    let plan = json!({ "action": "delete", "kind": "sg", "name": "front" });
    let (ok, why) = calls("alice", "plan", plan.clone()).await;
    assert!(!ok && why.contains("changes=allowed"), "{why}");
    let url = format!("{url}&changes=allowed");
    let (ok, text) = tool_at(&fixture, &url, "alice", "plan", plan.clone()).await;
    assert!(ok && text.contains("would be deleted"), "{text}");
    let id = json!({ "id": text.rsplit(' ').next().expect("an id") });
    let (ok, why) = tool_at(&fixture, &url, "mallory", "carry_out", id.clone()).await;
    assert!(!ok && why.contains("belongs to another user"), "{why}");
    alice.succeeds("label security-group front tier=web");
    let (ok, why) = tool_at(&fixture, &url, "alice", "carry_out", id).await;
    assert!(!ok, "a concurrent change must be kept: {why}");
    let (_, text) = tool_at(&fixture, &url, "alice", "plan", plan).await;
    let id = json!({ "id": text.rsplit(' ').next().expect("an id") });
    let (ok, done) = tool_at(&fixture, &url, "alice", "carry_out", id.clone()).await;
    assert!(ok, "{done}");
    assert!(!tool_at(&fixture, &url, "alice", "carry_out", id.clone()).await.0, "nothing happens twice");
    alice.run("delete security-group front --yes");
    alice.succeeds("create security-group front");
    let (ok, why) = tool_at(&fixture, &url, "alice", "carry_out", id).await;
    assert!(!ok, "another one has the name and the version: {why}");

    // Reads are not in the Raft log, so the controller records them in a journal.
    let journal = fixture.cluster.layout.data_dir(1).join("audit/assistants.jsonl");
    let journal = std::fs::read_to_string(journal).expect("a journal");
    let audited = |subject: &str, status: u16| {
        let contains = |line: &str, text: String| line.contains(&text);
        journal.lines().any(|line| {
            line.contains("security-groups/front")
                && contains(line, format!("\"subject\":\"{subject}\""))
                && contains(line, format!("\"status\":{status}"))
        })
    };
    assert!(audited("alice", 200) && audited("mallory", 403), "{journal}");
}

#[tokio::test(flavor = "multi_thread")]
async fn mcp_tools_agree_over_stdio_and_http() {
    let fixture = Fixture::open().await;
    let alice = fixture.user("alice");
    alice.succeeds("create workspace demo");
    alice.succeeds("create workspace shop");
    alice.succeeds("create security-group till -w shop");
    let manifest = "\
metadata: { kind: block-storage, name: web-1 }
spec: { sizeGB: 1, skuRef: skus/le500 }
---
metadata: { kind: instance, name: web-1 }
spec: { skuRef: skus/d2xs, zone: a, bootVolume: { deviceRef: web-1 } }
";
    std::fs::write(alice.home.join("web.yaml"), manifest).expect("written");
    alice.succeeds("apply -f web.yaml");
    let url = format!("{}{PATH}?tenant=acme&workspace=demo&changes=allowed", fixture.cluster.layout.url(1));
    let mut local = Assistant::start(&alice, &["--allow-changes"]);
    workflows::check(&fixture, &alice, &mut local, &url).await;
    let volume = |sku: &str| {
        let spec = json!({ "sizeGB": 7, "skuRef": sku });
        json!({ "action": "write", "kind": "volume", "name": "workspaces/shop/block-storages/new", "spec": spec })
    };
    let rules = json!({ "rules": [{ "direction": "ingress", "protocol": "tcp", "port": 8080 }] });
    let misspelt = json!({ "action": "write", "kind": "sg", "name": "web", "spec": rules });
    for (tool, arguments, works, expected) in [
        ("list", json!({ "kind": "sg", "workspace": "shop" }), true, "till"),
        ("list", json!({ "kind": "snapshot" }), true, "No resources found"),
        ("list", json!({ "kind": "sg", "workspace": "../shop" }), false, "name"),
        ("trace", json!({ "to": "web-1", "port": 443 }), true, "web-1 has no public IPv4 address"),
        ("trace", json!({ "to": "203.0.113.7" }), false, "203.0.113.7 is not a public IP of this"),
        ("trace", json!({ "to": "2001:db8::7" }), false, "2001:db8::7 is not a public IP of this"),
        ("plan", volume("skus/le500"), true, "in acme/shop would be created; sizeGB: 7"),
        ("plan", volume("skus/none"), false, "would be refused"),
        ("plan", misspelt, false, "did you mean \"ports\"?"),
    ] {
        for (ok, text) in
            [local.call_tool(tool, &arguments), tool_at(&fixture, &url, "alice", tool, arguments).await]
        {
            assert!(ok == works && text.contains(expected), "{expected}: {text}");
        }
    }
    local.shut_down();
}
