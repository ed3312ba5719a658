//! Tests S3 accounts against a real Ceph Object Gateway, with boto3, rclone and Terraform. `demo::object_storage` uses a guest.

mod clients;
mod figures;
mod guard;
mod recovery;
mod terraform;

use std::path::Path;
use std::process::Command;

use rempart_api::client::Client;
use rempart_api::{Kind, Urn};
use rempart_lab::{Ceph, CephRelease};
use rempart_tests::{Cluster, WAIT_TIMEOUT, repository, stdout_of, tenant_command, until, until_some};
use serde_json::{Value, json};

use crate::terraform::driver::{TerraformCli, has_terraform};

struct Fixture {
    cluster: Cluster,
    ceph: Ceph,
    gateway_spec: Value,
    operator: Client,
    dir: tempfile::TempDir,
}

fn gateway() -> Urn {
    Urn::global(Kind::ObjectGateway, "ceph")
}

fn account(tenant: &str, name: &str) -> Urn {
    Urn::in_workspace(Kind::ObjectStorageAccount, tenant, "w", name)
}

/// Returns the secret key in the settings of a client.
fn secret_of(settings: &str) -> &str {
    settings.lines().find_map(|line| line.strip_prefix("export AWS_SECRET_ACCESS_KEY=")).expect("a secret")
}

fn key_of(settings: &str) -> &str {
    settings.lines().find_map(|line| line.strip_prefix("export AWS_ACCESS_KEY_ID=")).expect("a key")
}

/// Evaluates expressions of `s3.py` with the given environment variables, and returns their results.
fn boto3(settings: &str, expressions: &[&str]) -> Vec<String> {
    let mut command = Command::new("sh");
    command.env_clear().arg("-c").arg(format!("{settings}\nexec /usr/bin/python3 \"$@\"")).arg("sh");
    command.arg(repository().join("tests/tests/object_storage/s3.py")).args(expressions);
    stdout_of(&mut command).lines().map(str::to_owned).collect()
}

impl Fixture {
    /// Starts a gateway, and a cluster in which alice owns the tenants `acme` and `globex`. Each has the workspace `w`.
    async fn start(controllers: usize) -> Fixture {
        let dir = tempfile::tempdir().expect("a directory");
        let ceph_dir = dir.path().join("ceph");
        let starting = std::thread::spawn(move || {
            let ceph = Ceph::start(&ceph_dir, CephRelease::ForGateway).expect("a cluster");
            let spec = ceph.start_gateway(7580, 7581).expect("a gateway");
            (ceph, spec)
        });
        let cluster = Cluster::start(&dir.path().join("c"), controllers).await.expect("a cluster");
        cluster.settled_version().await;
        let [operator, alice] =
            ["operator", "alice"].map(|subject| cluster.client(1, subject).expect("a client"));
        let (ceph, mut gateway_spec) = starting.join().expect("it starts");
        gateway_spec["region"] = json!("eu-1");
        let fixture = Fixture { cluster, ceph, gateway_spec, operator, dir };
        for tenant in ["acme", "globex"] {
            fixture.set_suspended(tenant, false).await;
            alice.put(&Urn::in_tenant(Kind::Workspace, tenant, "w"), &json!({})).await.expect("a workspace");
        }
        fixture.connect(&json!({}), "healthy").await;
        fixture
    }

    /// Connects the gateway with some fields changed, and returns its status once that has the expected health.
    async fn connect(&self, changes: &Value, health: &str) -> Value {
        let mut spec = self.gateway_spec.clone();
        changes.as_object().into_iter().flatten().for_each(|(field, value)| spec[field] = value.clone());
        let (_, view) = self.operator.put(&gateway(), &json!({ "spec": spec })).await.expect("a gateway");
        assert!(view.spec["secretAccessKey"].is_null());
        self.gateway_status(|status| status["health"] == health).await
    }

    async fn gateway_status(&self, is_expected: impl Fn(&Value) -> bool) -> Value {
        until_some("the gateway's status", WAIT_TIMEOUT, || async {
            let view = self.operator.get(&gateway()).await.map_err(|error| error.to_string())?;
            let status = view.status.unwrap_or_default();
            if is_expected(&status) { Ok(status) } else { Err(status.to_string()) }
        })
        .await
    }

    async fn set_suspended(&self, tenant: &str, is_suspended: bool) {
        let body = json!({ "spec": { "owners": ["alice"], "suspended": is_suspended } });
        self.operator.put(&Urn::global(Kind::Tenant, tenant), &body).await.expect("a tenant");
    }

    fn command(&self, subject: &str, line: &str) -> Command {
        let mut command = tenant_command(&self.cluster, self.dir.path(), line);
        let running =
            self.cluster.controllers.iter().map(|controller| self.cluster.layout.url(controller.id));
        command.env("REMPART_SERVER", Vec::from_iter(running).join(",")).env("REMPART_WORKSPACE", "w");
        command.env("REMPART_TOKEN", self.cluster.layout.token(subject).expect("a token"));
        command
    }

    fn rempart(&self, line: &str) -> String {
        stdout_of(&mut self.command("alice", line))
    }

    /// Runs a command that must fail, and checks its output.
    #[track_caller]
    fn fails(&self, subject: &str, line: &str, expected: &str) {
        let output = self.command(subject, line).output().expect("it runs");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(!output.status.success() && text.contains(expected), "{line}: {text}");
    }

    /// Creates an account, and returns its settings as environment variables.
    fn create(&self, name_and_scope: &str) -> String {
        self.rempart(&format!("s3 create {name_and_scope} --quota 1"));
        self.rempart(&format!("s3 settings {name_and_scope}"))
    }

    fn users(&self) -> String {
        self.ceph.run("radosgw-admin", &["user", "list"]).expect("a list")
    }

    /// Checks that no file of the controllers, and no log of the gateway, contains one of the secrets.
    fn assert_not_stored(&self, secrets: &[&str]) {
        let logs = ["rgw.log", "rgw-admin.log"].map(|log| self.dir.path().join("ceph").join(log));
        let mut grep = Command::new("grep");
        grep.args(["-rlF", "-D", "skip", &secrets.join("\n")]).arg(self.dir.path().join("c")).args(logs);
        let output = grep.output().expect("it runs");
        assert_eq!(output.status.code(), Some(1), "{output:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn accounts_are_isolated_and_lose_objects_only_to_a_purge() {
    let fixture = Fixture::start(1).await;
    let (own, other) = (fixture.create("assets"), fixture.create("assets --tenant globex"));
    fixture.rempart("s3 create-bucket assets photos");
    let uploads = [
        "put('photos', 'a', 9_000_000)",
        "size('photos', 'a')",
        "announce('photos', 2**30)",
        "s3.list_buckets()['Owner']['ID']",
    ];
    let [stored, size, refusal, owner] = &boto3(&own, &uploads)[..] else { panic!("four results") };
    assert!(stored == "stored" && size == "9000000" && refusal.contains("QuotaExceeded"), "{refusal}");

    let foreign = format!("{}:photos", owner.split_once('$').expect("a tenant").0);
    let attempts = [
        "size('photos', 'a')",
        "s3.create_bucket(Bucket='photos', CreateBucketConfiguration={'LocationConstraint': 'eu-1'}) and buckets()",
        "allow_tenant_names()",
        &format!("size('{foreign}', 'a')"),
        &format!("s3.put_object(Bucket='{foreign}', Key='b')"),
        &format!("s3.delete_object(Bucket='{foreign}', Key='a')"),
        &format!("s3.copy_object(Bucket='photos', Key='c', CopySource='{foreign}/a')"),
        "size('admin', 'user')",
    ];
    let denied = "AccessDenied";
    assert_eq!(
        boto3(&other, &attempts),
        ["NoSuchBucket", "photos", "None", denied, denied, denied, denied, "NoSuchBucket"]
    );

    secret_reaches_only_those_who_may_change_the_account(&fixture, secret_of(&own), owner).await;
    rclone_works_with_the_printed_remote(&fixture, &own);

    fixture.rempart("s3 rotate-key assets");
    let new = fixture.rempart("s3 settings assets");
    assert_eq!(boto3(&own, &["buckets()"]), ["copies,photos"]);
    fixture.rempart(&format!("s3 revoke-key assets {}", key_of(&own)));
    assert_eq!(boto3(&own, &["buckets()"]), ["InvalidAccessKeyId"]);
    let lines = fixture.rempart("statement show --by item -o json");
    assert!(lines.contains("object-storage"), "{lines}");

    fixture.fails("alice", "s3 create-bucket assets Photos", "lower-case letters");
    fixture.fails("alice", "s3 create-bucket assets photos --object-lock", "already has a bucket");
    fixture.fails("alice", "s3 delete-bucket assets photos", "is not empty");
    fixture.fails("alice", "s3 delete assets --yes", "still has buckets");
    fixture.rempart("s3 create-bucket assets vault --object-lock");
    assert_eq!(boto3(&new, &["put('vault', 'deed', ObjectLockLegalHoldStatus='ON')"]), ["stored"]);
    fixture.fails("alice", "s3 purge assets --yes", "bucket vault has object lock");
    fixture.fails("alice", "s3 purge-bucket assets vault --yes", "bucket vault has object lock");
    fixture.fails("alice", "s3 create-key assets Bad_Name", "NAME: must have");
    fixture.fails("alice", "s3 settings assets --key none", "rempart s3 keys assets");
    fixture.fails("alice", "s3 create-key assets app --bucket fotos", "create the bucket first");
    // The last request of a long purge can arrive after a client has created the bucket again.
    let (alice, assets) = (fixture.cluster.client(1, "alice").expect("a client"), account("acme", "assets"));
    let copies = alice.bucket(&assets, "copies").await.expect("a bucket");
    fixture.rempart("s3 purge-bucket assets copies --yes");
    assert_eq!(boto3(&new, &["s3.create_bucket(Bucket='copies') and put('copies', 'new')"]), ["stored"]);
    assert_eq!(alice.purge_bucket(&assets, &copies).await.expect_err("it is gone").status(), Some(404));
    assert_eq!(boto3(&new, &["size('copies', 'new')"]), ["5"]);
    let release = [
        "size('photos', 'a')",
        "s3.put_object_legal_hold(Bucket='vault', Key='deed', LegalHold={'Status': 'OFF'}) and 1",
        "s3.delete_object(Bucket='vault', Key='deed', VersionId=s3.head_object(Bucket='vault', Key='deed')['VersionId']) and 1",
    ];
    assert_eq!(boto3(&new, &release), ["9000000", "1", "1"]);
    // Only the gateway notices a delete marker. Its refusal must not look like a deletion in the audit trail.
    fixture.rempart("s3 create-bucket assets markers --object-lock");
    assert_eq!(boto3(&new, &["s3.delete_object(Bucket='markers', Key='a')['DeleteMarker']"]), ["True"]);
    fixture.fails("alice", "s3 delete-bucket assets markers", "delete markers");
    let unmark = "s3.delete_object(Bucket='markers', Key='a', VersionId=s3.list_object_versions(Bucket='markers')['DeleteMarkers'][0]['VersionId']) and 1";
    assert_eq!(boto3(&new, &[unmark]), ["1"]);
    assert!(fixture.rempart("audit").contains(key_of(&own)));
    fixture.rempart("s3 purge assets --yes");
    assert!(!fixture.users().contains(owner));
    fixture.assert_not_stored(&[
        secret_of(&own),
        secret_of(&new),
        fixture.gateway_spec["secretAccessKey"].as_str().expect("a key"),
    ]);

    // An account that has just lost its last bucket can be deleted at once.
    fixture.rempart("s3 delete-bucket assets photos --tenant globex");
    let changes = |tenant: &str| {
        let trail: Value =
            serde_json::from_str(&fixture.rempart(&format!("audit --tenant {tenant} -o json")))
                .expect("JSON");
        let of_buckets =
            trail.as_array().expect("a list").iter().filter(|entry| entry["accepted"] == true).filter_map(
                |entry| {
                    let bucket = entry["subject"].as_str()?.strip_prefix("bucket ")?.split_once(": ")?.0;
                    Some(format!("{} {} {bucket}", entry["actor"].as_str()?, entry["action"].as_str()?))
                },
            );
        std::collections::BTreeSet::from_iter(of_buckets)
    };
    assert_eq!(
        Vec::from_iter(changes("acme")),
        [
            "alice create-bucket markers",
            "alice create-bucket photos",
            "alice create-bucket vault",
            "alice purge-bucket copies"
        ]
    );
    assert_eq!(Vec::from_iter(changes("globex")), ["alice delete-bucket photos"]);
    fixture.rempart("s3 delete assets --yes --tenant globex");
    assert!(!fixture.users().contains("$account") && !fixture.users().contains("alias"));
}

async fn secret_reaches_only_those_who_may_change_the_account(fixture: &Fixture, secret: &str, owner: &str) {
    let alice = fixture.cluster.client(1, "alice").expect("a client");
    let viewer = json!({ "spec": { "roles": ["seca.workspace-viewer"], "subs": ["vic"], "scopes": [{ "workspaces": ["w"] }] } });
    alice.put(&Urn::in_tenant(Kind::RoleAssignment, "acme", "vic"), &viewer).await.expect("an assignment");
    let status = alice.get(&account("acme", "assets")).await.expect("an account").status.expect("a status");
    assert_eq!([&status["secretKey"], &status["canonicalUserId"]], [secret, owner]);
    for (subject, line) in
        [("alice", "s3 show assets -o yaml"), ("alice", "s3 list -o json"), ("vic", "s3 buckets assets")]
    {
        let text = stdout_of(&mut fixture.command(subject, line));
        assert!(!text.is_empty() && !text.contains(secret), "{line}: {text}");
    }
    fixture.fails("vic", "s3 settings assets", "permission");
    let viewed = fixture.cluster.client(1, "vic").expect("a client").get(&account("acme", "assets")).await;
    let viewed = viewed.expect("an account").status.expect("a status");
    assert!(viewed["accessKey"].is_string() && viewed["secretKey"].is_null());
    let (http, token) = (
        reqwest::Client::builder().no_proxy().build().expect("a client"),
        fixture.cluster.layout.token("alice").expect("a token"),
    );
    let url = format!(
        "{}/providers/seca.objectstorage/v1beta1/{}",
        alice.base_url(),
        account("acme", "assets").path()
    );
    assert_eq!(
        http.get(url).bearer_auth(token.trim()).send().await.expect("a response").headers()["cache-control"],
        "no-store"
    );
    let call = json!({ "jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {
        "name": "get", "arguments": { "kind": "s3-account", "name": "assets" },
    } });
    let url = format!("{}{}?tenant=acme&workspace=w", alice.base_url(), rempart_api::assistant::PATH);
    let request = http.post(url).json(&call);
    let request = request.header("accept", "application/json, text/event-stream");
    let response = request.bearer_auth(token.trim()).send().await;
    let text = response.expect("a response").text().await.expect("a body");
    assert!(text.contains("accessKey") && !text.contains(secret), "{text}");
}

fn rclone_works_with_the_printed_remote(fixture: &Fixture, environment: &str) {
    let (home, remote) = (fixture.dir.path(), fixture.rempart("s3 settings assets --for rclone"));
    std::fs::write(home.join("rclone.conf"), &remote).expect("written");
    let options = remote
        .lines()
        .find_map(|line| line.strip_prefix("# Before version 1.71, run rclone with: "))
        .expect("the authority");
    let rclone = format!("rclone --config rclone.conf {options}");
    let script = format!("{rclone} copy assets:photos exported && {rclone} copy exported assets:copies");
    stdout_of(Command::new("sh").env_clear().env("PATH", "/usr/bin").current_dir(home).args(["-c", &script]));
    assert_eq!(boto3(environment, &["size('copies', 'a')"]), ["9000000"]);
}

fn terraform_in(dir: &Path, settings: &str, line: &str) -> std::process::Output {
    let mut command = Command::new("sh");
    command.current_dir(dir).arg("-c").arg(format!("{settings}\nterraform {line}")).output().expect("it runs")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn terraform_creates_an_account_and_keeps_its_state_in_it() {
    if !has_terraform() {
        return;
    }
    let fixture = Fixture::start(1).await;
    let [managed, backend] = ["managed", "backend"].map(|name| fixture.dir.path().join(name));
    let resources = r#"
resource "rempart_object_storage_account" "state" { name = "state" }
output "secret" {
  value     = rempart_object_storage_account.state.secret_key
  sensitive = true
}
"#;
    let cli = TerraformCli::for_cluster(&fixture.cluster, &managed, resources);
    let applied = cli.succeeds("apply -auto-approve");
    let settings = fixture.rempart("s3 settings state");
    assert!(
        !applied.contains(secret_of(&settings))
            && cli.succeeds("output -raw secret").contains(secret_of(&settings))
    );
    cli.succeeds("plan -detailed-exitcode");

    fixture.rempart("s3 create-bucket state terraform-state");
    std::fs::create_dir(&backend).expect("a directory");
    let block = fixture.rempart("s3 settings state --for terraform");
    std::fs::write(backend.join("main.tf"), block + "resource \"terraform_data\" \"a\" {}\n")
        .expect("written");
    let versioning = "s3.put_bucket_versioning(Bucket='terraform-state', VersioningConfiguration={'Status': 'Enabled'}) and 1";
    assert_eq!(boto3(&settings, &[versioning]), ["1"]);
    for line in ["init", "apply -auto-approve", "plan -detailed-exitcode"] {
        let output = terraform_in(&backend, &settings, line);
        assert!(output.status.success(), "{line}: {output:?}");
    }
    // The gateway alone would ignore the lock, because the bucket has versions.
    assert_eq!(boto3(&settings, &["put('terraform-state', 'terraform.tfstate.tflock')"]), ["stored"]);
    let locked = terraform_in(&backend, &settings, "apply -auto-approve");
    assert!(String::from_utf8_lossy(&locked.stderr).contains("acquiring the state lock"), "{locked:?}");

    let export = fixture.command("alice", "export exported").output().expect("it runs");
    let text = String::from_utf8_lossy(&[export.stdout, export.stderr].concat()).into_owned();
    assert!(text.contains("an export contains no objects"), "{text}");
    fixture.rempart("s3 purge state --yes --no-wait");
    until("the account to be gone", WAIT_TIMEOUT, || !fixture.rempart("s3 list").contains("state")).await;
    cli.succeeds("destroy -auto-approve");
}
