//! Serves a toy model from a real guest, with llama.cpp and the gateway in the image `model-endpoint`.

use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use rempart_api::{Kind, Urn};
use rempart_tests::{
    WAIT_TIMEOUT, console, endpoint_image, require_program, stdout_of, tenant_command, test_model, until,
    until_some,
};
use serde_json::{Value, json};

use super::hub::model_file;
use super::split::split;
use crate::terraform::driver::{TerraformCli, has_terraform};
use crate::traffic::fixture::{Fixture, Guest};
use crate::traffic::pebble::Pebble;

/// Long enough for the engine to use its BLAS library, which it loads only then.
const PROMPT: &str = "canary-prompt: one two three four five six seven eight nine ten, one two three four five six seven eight nine ten";

pub(crate) struct Scenario {
    pub(crate) fixture: Fixture,
    pub(crate) key: String,
}

impl Scenario {
    /// Publishes the image and the model `toy` as an operator, and serves it as the endpoint `chat`.
    pub(crate) async fn open(replicas: usize) -> Option<Scenario> {
        let mut scenario = Scenario::without_endpoint(replicas).await?;
        let printed = scenario.tenant("model serve chat --model toy -o json");
        let printed: Value = serde_json::from_str(&printed).expect("JSON");
        scenario.key = printed["apiKey"].as_str().expect("a key").to_owned();
        scenario.fixture.log_progress("the endpoint is active");
        Some(scenario)
    }

    async fn without_endpoint(replicas: usize) -> Option<Scenario> {
        if !require_program("llama-server") {
            return None;
        }
        let image = endpoint_image("model-endpoint").expect("the image");
        let scenario =
            Scenario { fixture: Fixture::open_with(replicas, |_, _| {}).await, key: String::new() };
        scenario.fixture.create_network("default").await;
        scenario.operator(&format!(
            "image upload {} --name model-endpoint --boot bios -t public -w images",
            image.display()
        ));
        split("toy", "--split-max-tensors 5", &scenario.fixture.dir.path().join("toy"));
        scenario.operator("model upload toy toy --license mit");
        Some(scenario)
    }

    async fn start_authority(&mut self) -> Pebble {
        let pebble = Pebble::start(&mut self.fixture, 60).await;
        self.fixture.wait_until_connected().await;
        pebble
    }

    fn command(&self, line: &str) -> Command {
        let mut command = tenant_command(&self.fixture.cluster, self.fixture.dir.path(), line);
        if line.starts_with("model serve") && !line.contains("--no-wait") || line.contains("-key chat") {
            command.args(["--timeout", "240"]);
        }
        command.env("REMPART_WORKSPACE", "w");
        command
    }

    pub(crate) fn tenant(&self, line: &str) -> String {
        stdout_of(&mut self.command(line))
    }

    fn operator(&self, line: &str) -> String {
        let token = self.fixture.cluster.layout.token("operator").expect("a token");
        stdout_of(
            self.command(line)
                .env("REMPART_TOKEN", token)
                .env_remove("REMPART_WORKSPACE")
                .env_remove("REMPART_TENANT"),
        )
    }

    #[track_caller]
    fn refused(&self, line: &str, expected: &str) {
        let output = self.command(line).output().expect("it runs");
        let message = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && message.contains(expected), "{line}: {message}");
    }

    fn urn(&self) -> Urn {
        self.fixture.in_workspace(Kind::ModelEndpoint, "chat")
    }

    async fn active(&self) -> Value {
        self.fixture.wait_for_status(&self.urn(), "to be active", |status| status["state"] == "active").await
    }

    /// Returns the index of the endpoint's host, and the uid of its instance.
    fn guest(&self) -> (usize, String) {
        let (uid, host) = self.fixture.domain("endpoint-chat").expect("a domain");
        (host, uid)
    }

    /// Returns how often the guest has loaded the model.
    fn loads(&self) -> usize {
        let (host, uid) = self.guest();
        console(&self.fixture.hosts[host].agent, &uid).matches("the model is ready").count()
    }

    /// Sends a request from a guest in the network, and expects a text in the response.
    async fn ask(&self, client: &Guest, key: &str, expected: &str) -> String {
        let address = self.active().await["address"].as_str().expect("an address").to_owned();
        let post = format!("--post-data '{}' http://{address}/v1/chat/completions", request());
        client
            .command(&format!("wget -qO- --header 'Authorization: Bearer {key}' {post} 2>&1"), expected)
            .await
    }

    /// Sends a request through `rempart endpoint connect`, and returns the response.
    fn ask_through_controllers(&self) -> String {
        let mut relay =
            self.command("endpoint connect chat --port 0").stdout(Stdio::piped()).spawn().expect("it starts");
        let mut url = String::new();
        BufReader::new(relay.stdout.take().expect("a pipe")).read_line(&mut url).expect("a URL");
        let mut curl = Command::new("curl");
        curl.args([
            "-sS",
            "-m",
            "400",
            "--noproxy",
            "*",
            "--oauth2-bearer",
            &self.key,
            "-d",
            &request().to_string(),
        ]);
        let output = curl.arg(format!("{}/chat/completions", url.trim())).output();
        relay.kill().and_then(|()| relay.wait()).expect("it ends");
        String::from_utf8_lossy(&output.expect("curl runs").stdout).into_owned()
    }

    /// Sends a request to `chat.example` from the external network. Returns the response, followed by the server's certificates.
    fn post_from_outside(
        &self,
        address: &str,
        trusted: &Path,
        route: &str,
        body: &Value,
    ) -> Result<String, String> {
        let file = self.fixture.dir.path().join("request.json");
        std::fs::write(&file, body.to_string()).expect("it is written");
        let tls =
            format!("--cacert {} --resolve chat.example:443:{address} -w %{{certs}}", trusted.display());
        let request =
            format!("--oauth2-bearer {} -d @{} https://chat.example/v1/{route}", self.key, file.display());
        self.fixture
            .external
            .run(&format!("curl -sS -f -m 120 --noproxy * {tls} {request}"))
            .map_err(|error| format!("{error:#}"))
    }

    /// Writes a new self-signed certificate and its key as `NAME.pem` and `NAME.key`, as an editor on Windows would.
    fn certify(&self, name: &str) -> PathBuf {
        let certified =
            rcgen::generate_simple_self_signed(["chat.example".to_owned()]).expect("a certificate");
        let path = self.fixture.dir.path().join(name);
        let write = |extension, der: &[u8], label: &str| {
            use base64::Engine as _;
            let text = base64::engine::general_purpose::STANDARD.encode(der);
            let pem = format!("-----BEGIN {label}-----\r\n{text}\r\n-----END {label}-----\r\n");
            std::fs::write(path.with_extension(extension), format!("\u{feff}{pem}")).expect("it is written");
        };
        write("pem", certified.cert.der(), "CERTIFICATE");
        write("key", &certified.signing_key.serialize_der(), "PRIVATE KEY");
        path.with_extension("pem")
    }

    /// Returns the files of all controllers and hosts that contain `text`.
    fn files_with(&self, text: &str) -> String {
        let mut grep = Command::new("grep");
        grep.args(["-rlFD", "skip", "--exclude=*.key", "-e", text]).arg(self.fixture.dir.path());
        String::from_utf8_lossy(&grep.output().expect("grep runs").stdout).into_owned()
    }

    async fn delete(&self) {
        self.tenant("endpoint delete chat --yes");
        for kind in
            ["instances", "volumes", "nics", "security-groups", "public-ips", "certificates", "endpoints"]
        {
            let listed = self.tenant(&format!("list {kind}"));
            assert!(!listed.contains("chat"), "{listed}");
        }
        assert!(self.fixture.domain("endpoint-chat").is_none());
    }
}

fn request() -> Value {
    json!({"model": "chat", "max_tokens": 3, "messages": [{"role": "user", "content": PROMPT}]})
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_internal_endpoint_answers_across_key_changes_a_migration_and_failures() {
    let Some(mut scenario) = Scenario::open(3).await else { return };
    let (first, answered) = (scenario.key.clone(), r#""completion_tokens":3"#);
    let client = scenario.fixture.run("client", json!({})).await;
    scenario.ask(&client, &first, answered).await;
    scenario.ask(&client, "sk-wrong", "401").await;
    assert!(scenario.ask_through_controllers().contains(answered));
    scenario.refused("stop endpoint-chat", "is managed by");

    // Both commands return only once the change is in force.
    let second = scenario.tenant("endpoint add-key chat second").trim().to_owned();
    scenario.ask(&client, &second, answered).await;
    scenario.tenant("endpoint revoke-key chat default");
    scenario.ask(&client, &first, "401").await;
    assert_eq!(scenario.loads(), 1);
    let export = scenario.fixture.dir.path().join("export");
    scenario.tenant(&format!("export {} -w w", export.display()));
    let definitions = std::fs::read_to_string(export.join("w/definitions.yaml")).expect("definitions");
    assert!(definitions.contains("client") && !definitions.contains("endpoint-chat"), "{definitions}");

    let (source, uid) = scenario.guest();
    scenario.operator("migrate acme/w/endpoint-chat");
    assert_eq!(scenario.guest(), (1 - source, uid));
    scenario.ask(&client, &second, answered).await;
    assert_eq!(scenario.loads(), 1);
    scenario.fixture.log_progress("the endpoint has migrated");

    // The channel to the guest must work on the new host, also with a new agent, libvirtd and leader.
    let host = &mut scenario.fixture.hosts[1 - source];
    host.hypervisor.stop_daemon().expect("it ends");
    host.hypervisor.start_daemon().expect("it starts");
    host.restart_agent();
    let operators = [1, 2, 3].map(|id| scenario.fixture.cluster.client(id, "operator").expect("a client"));
    let leader = scenario.fixture.cluster.leader(&operators).await;
    scenario.fixture.cluster.kill(leader);
    scenario.fixture.cluster.start_controller(leader).expect("it starts");
    scenario.fixture.wait_until_connected().await;
    scenario.active().await;
    let third = scenario.tenant("endpoint add-key chat third").trim().to_owned();
    scenario.tenant("endpoint revoke-key chat second");
    scenario.ask(&client, &second, "401").await;

    scenario.fixture.reboot(1 - source);
    until("the model to be loaded again", WAIT_TIMEOUT, || scenario.loads() == 2).await;
    if client.host != source {
        client.wait_for_console("tiny: boot 2 of this disk").await;
    }
    let address = scenario.active().await["address"].as_str().expect("an address").to_owned();
    client.command(&format!("until wget -qO- http://{address}/health; do sleep 1; done"), "").await;
    scenario.ask(&client, &second, "401").await;
    scenario.ask(&client, &third, answered).await;
    scenario.fixture.log_progress("the endpoint is back after a power failure");

    // Only the client's own console shows what it has typed.
    for secret in ["canary-prompt", &third] {
        let files = scenario.files_with(secret);
        assert!(files.lines().all(|file| file.contains(&client.uid)), "{files}");
    }
    scenario.delete().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_public_endpoint_serves_only_https_and_rolls_a_broken_model_back() {
    let Some(scenario) = Scenario::open(1).await else { return };
    let (old, new) = (scenario.certify("old"), scenario.certify("new"));
    scenario.refused("model serve chat --public", "serves only HTTPS");
    scenario.refused(
        "model serve chat --certificate old.pem --private-key new.key",
        "does not belong to the certificate",
    );
    scenario.refused("model serve chat --certificate old.key --private-key old.key", "is not a certificate");
    scenario.tenant("model serve chat --public --certificate old.pem --private-key old.key");
    let status = scenario.active().await;
    let address = status["publicAddress"].as_str().expect("an address");
    assert_eq!(status["url"], "https://chat.example/v1");
    let ask =
        |trusted: &PathBuf| scenario.post_from_outside(address, trusted, "chat/completions", &request());
    let answers = async |trusted| until_some("an answer", WAIT_TIMEOUT, || async { ask(trusted) }).await;
    assert!(answers(&old).await.contains(r#""completion_tokens":3"#));
    let plain = format!("curl -sS -m 3 --noproxy {address} http://{address}/health");
    scenario.fixture.external.run(&plain).expect_err("a closed port");
    assert!(scenario.ask_through_controllers().contains("assistant"));

    let before = scenario.loads();
    scenario.tenant("model serve chat --certificate new.pem --private-key new.key");
    assert!(ask(&new).is_ok() && ask(&old).is_err() && scenario.loads() == before);
    let key = std::fs::read_to_string(new.with_extension("key")).expect("the key");
    let key = key.lines().nth(1).expect("its text");
    assert!(!scenario.tenant("endpoint show chat -o json").contains(key));
    assert!(
        scenario.files_with(key).lines().all(|file| file.contains("/ledger/")),
        "{}",
        scenario.files_with(key)
    );
    scenario.fixture.log_progress("the certificate is renewed");

    std::fs::write(scenario.fixture.dir.path().join("broken.gguf"), model_file()).expect("it is written");
    scenario.operator("model upload broken broken.gguf --license mit");
    scenario.refused("model serve chat --model broken --yes", "The model could not be started");
    let restored = scenario.active().await;
    assert!(restored["rollbackReason"].is_string() && restored["publicAddress"] == address, "{restored}");
    assert!(answers(&new).await.contains("assistant"));
    scenario.delete().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_longest_context_that_is_accepted_runs_and_so_does_the_released_gateway() {
    let Some(mut scenario) = Scenario::without_endpoint(1).await else { return };
    scenario.operator(&format!("model upload wide {} --license mit", test_model("wide").display()));
    let printed = scenario.tenant("model serve chat --model wide --context-tokens 3584 -o json");
    let printed: Value = serde_json::from_str(&printed).expect("JSON");
    printed["apiKey"].as_str().expect("a key").clone_into(&mut scenario.key);
    scenario
        .refused("model serve chat --context-tokens 3840", "has 1 GB of memory, but the model needs 2 GB");
    assert!(scenario.ask_through_controllers().contains("assistant"));
    assert_eq!(scenario.loads(), 1, "the engine was killed");

    let Some(released) = rempart_tests::released_programs() else { return };
    let mut build = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../images/build"));
    build.arg("model-endpoint").arg(scenario.fixture.dir.path());
    stdout_of(build.env("REMPART_GATEWAY", released.join("rempart-model-gateway")));
    scenario.tenant("image upload model-endpoint.qcow2 --name released --boot bios");
    scenario.tenant("model serve chat --image released --model toy --yes");
    assert!(scenario.ask_through_controllers().contains("assistant"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_automatic_certificate_is_renewed_across_a_migration_and_a_change_to_a_reranker() {
    let Some(mut scenario) = Scenario::open(1).await else { return };
    scenario.refused("model serve chat --domain chat.example", "no certificate authority");
    let pebble = scenario.start_authority().await;
    scenario.tenant("model serve chat --domain Chat.example");
    let has_failed = |status: &Value| status["conditions"][0]["reason"] == "CertificateOrderFailed";
    let status =
        scenario.fixture.wait_for_status(&scenario.urn(), "to report its DNS record", has_failed).await;
    let address = status["publicAddress"].as_str().expect("an address");
    let plain =
        format!("curl -sS -m 60 --noproxy * --oauth2-bearer {} http://{address}/v1/models", scenario.key);
    assert!(scenario.fixture.external.run(&plain).expect("an open port").contains("https_required"));
    assert!(scenario.ask_through_controllers().contains("assistant"));
    until("the tokens to be reported", WAIT_TIMEOUT, || {
        scenario.tenant("endpoint usage chat").trim().ends_with(" 3")
    })
    .await;

    Pebble::set_address(&scenario.fixture, address.parse().expect("an address"));
    scenario.tenant("model serve chat --domain Chat.example");
    let post = async |route, body: Value| {
        until_some("an answer", WAIT_TIMEOUT, || async {
            scenario.post_from_outside(address, &pebble.root, route, &body)
        })
        .await
    };
    let served = async || {
        post("chat/completions", request()).await.split("-----").nth(2).expect("a certificate").to_owned()
    };
    served().await;
    scenario.operator("migrate acme/w/endpoint-chat");
    let (first, loads) = (served().await, scenario.loads());
    until_some("a renewal", WAIT_TIMEOUT, || async {
        (served().await != first).then_some(()).ok_or(String::new())
    })
    .await;
    assert_eq!((scenario.loads(), Pebble::account_count(&scenario.fixture)), (loads, 1));
    scenario.fixture.log_progress("the certificate is renewed");

    // The certificate may expire while the new guest boots, so the command does not wait.
    scenario
        .operator(&format!("model upload ranker {} --license apache-2.0", test_model("reranker").display()));
    let old_guest = scenario.guest();
    scenario.tenant("model serve chat --model ranker --yes --no-wait");
    let is_replaced = || scenario.fixture.domain("endpoint-chat").is_some_and(|(uid, _)| uid != old_guest.1);
    until("the reranker to load", 4 * WAIT_TIMEOUT, || is_replaced() && scenario.loads() > 0).await;
    let ranking = json!({"model": "chat", "query": "capital of France", "documents": ["Cats purr.", "Paris is the capital of France."]});
    assert!(post("rerank", ranking).await.contains(r#""results":[{"index":1,"#));
    scenario.delete().await;
}

const CONFIGURATION: &str = r#"
variable "key" { default = "sk-first" }
variable "public" { default = false }
variable "domain" { default = "" }
resource "rempart_model_endpoint" "chat" {
  name            = "chat"
  model_ref       = "toy"
  image_ref       = "tenants/public/images/model-endpoint"
  sku_ref         = "dxs"
  storage_sku_ref = "le500"
  subnet_ref      = "networks/default/subnets/s"
  zone            = "a"
  api_keys        = [{ name = "app", sha256 = sha256(var.key) }]
  public_ip       = var.public
  domains         = var.domain == "" ? null : [var.domain]
  certificate     = var.public ? file("../../tls.pem") : null
  private_key     = var.public ? file("../../tls.key") : null
}
output "url" { value = rempart_model_endpoint.chat.url }
data "rempart_model_endpoint" "chat" { name = rempart_model_endpoint.chat.name }
output "public" { value = data.rempart_model_endpoint.chat.public_ip == true }
"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn terraform_waits_for_the_model_and_changes_keys_and_certificates_in_place() {
    let Some(mut scenario) = Scenario::without_endpoint(1).await.filter(|_| has_terraform()) else { return };
    let dir = scenario.fixture.dir.path().join("terraform");
    std::fs::create_dir(&dir).expect("a directory");
    scenario.certify("tls");
    let terraform = TerraformCli::for_cluster(&scenario.fixture.cluster, &dir, CONFIGURATION);
    let mut guests = Vec::new();
    for (key, is_public, url) in [
        ("sk-first", false, "http://10."),
        ("sk-second", true, "https://chat.example"),
        ("sk-third", true, "https:"),
        ("sk-third", true, "https://ai.example"),
        ("sk-third", false, "http:"),
    ] {
        let domain = if url.ends_with("ai.example") { "ai.example" } else { "" };
        let variables = format!("-var key={key} -var public={is_public} -var domain={domain}");
        terraform.succeeds(&format!("apply -auto-approve {variables}"));
        assert!(terraform.succeeds("output -raw url").starts_with(url));
        assert_eq!(terraform.succeeds("output -raw public").trim(), is_public.to_string());
        scenario.key = key.to_owned();
        assert!(scenario.ask_through_controllers().contains("assistant"));
        terraform.succeeds(&format!("plan -detailed-exitcode {variables}"));
        guests.push(scenario.guest());
    }
    assert!(guests.iter().all(|guest| *guest == guests[0]));
    terraform.succeeds("destroy -auto-approve");
    assert!(scenario.fixture.domain("endpoint-chat").is_none());
}
