//! Runs `clients.sh` with nothing but the endpoint, its authority and a key.

use rempart_tests::require_program;

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stock_clients_need_only_an_endpoint_and_a_key() {
    if !require_program("aws") || !has_terraform() {
        return;
    }
    let fixture = Fixture::start(1).await;
    let account = fixture.create("assets");
    let (home, tools) = (fixture.dir.path().join("home"), rempart_lab::target_directory().join("test-tools"));
    std::fs::create_dir(&home).expect("a directory");
    let endpoint = fixture.gateway_spec["endpoint"]
        .as_str()
        .and_then(|url| reqwest::Url::parse(url).ok())
        .expect("a URL");
    let mut clients = Command::new("unshare");
    clients.args(["--mount", "bash"]).arg(repository().join("tests/tests/object_storage/clients.sh"));
    clients.arg(endpoint.host_str().expect("an address")).arg(tools.join("aws/plugins"));
    let path = std::env::var("PATH").expect("a path");
    clients.env_clear().env("PATH", format!("{}:{path}", tools.join("aws/bin").display())).env("HOME", &home);
    clients.env("AWS_ENDPOINT_URL", "https://s3.example.eu:7580");
    clients.env("AWS_ACCESS_KEY_ID", key_of(&account)).env("AWS_SECRET_ACCESS_KEY", secret_of(&account));
    fixture.rempart("s3 create-bucket assets app");
    fixture.rempart("s3 create-key assets app --bucket app");
    let limited = fixture.rempart("s3 settings assets --key app");
    clients.env("LIMITED_KEY_ID", key_of(&limited)).env("LIMITED_SECRET", secret_of(&limited));
    clients.env("SSL_CERT_FILE", fixture.dir.path().join("ceph/gateway-ca.pem"));
    stdout_of(clients.current_dir(&home));
}
