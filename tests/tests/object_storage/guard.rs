//! Runs the tests of `guard.py` through two guards, for an account of real controllers.

use rempart_lab::Daemon;
use rempart_tests::require_program;

use super::*;

/// Runs `accounts.sh`, and returns the variables that it prints.
fn create_accounts(fixture: &Fixture) -> String {
    let cli = fixture.command("alice", "");
    let programs = Path::new(cli.get_program()).with_file_name("");
    let mut shell = Command::new("bash");
    shell.env_clear().envs(cli.get_envs().filter_map(|(name, value)| Some((name, value?))));
    shell.env("PATH", format!("{}:/usr/bin", programs.display()));
    shell.arg(repository().join("tests/tests/object_storage/accounts.sh"));
    stdout_of(shell.arg(fixture.dir.path().join("ceph/gateway-ca.pem")))
}

async fn run_classes(classes: &str) {
    if !require_program("current-boto3") {
        return;
    }
    let fixture = Fixture::start(1).await;
    let dir = fixture.dir.path();
    let account = create_accounts(&fixture);
    let text = std::fs::read_to_string(dir.join("ceph/guard.json")).expect("the settings of the guard");
    let mut settings: Value = serde_json::from_str(&text).expect("JSON");
    let address = settings["listen"].as_str().expect("an address").replace(":7580", ":7590");
    settings["listen"] = json!(address);
    std::fs::write(dir.join("other.json"), settings.to_string()).expect("written");
    let mut other = Command::new(rempart_tests::binary("rempart-s3-guard").expect("it is built"));
    other.arg(dir.join("other.json"));
    let _other = Daemon::spawn("other guard", other, &dir.join("other.log")).expect("it starts");
    until("the other guard", WAIT_TIMEOUT, || std::net::TcpStream::connect(&address).is_ok()).await;

    let mut python = Command::new("sh");
    python.env_clear().env("PATH", std::env::var_os("PATH").expect("a path"));
    python.env("OTHER_GUARD", format!("https://{address}"));
    let key = ["accessKey", "secretKey"].map(|field| settings[field].as_str().expect("a key"));
    python.env("GUARD_KEY", key.join(":"));
    python.arg("-c").arg(format!("{account}\nexec current-boto3 \"$0\" {classes}"));
    stdout_of(python.arg(repository().join("tests/tests/object_storage/guard.py")));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_call_does_what_s3_documents_or_is_refused() {
    run_classes("Transfers Signatures Addresses PublicUrls LimitedKeys Calls Conditions VersionedConditions")
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lease_of_a_dead_guard_expires() {
    run_classes("DeadGuard").await;
}
