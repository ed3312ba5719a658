//! Tests a controller whose certificate comes from a private CA, and the CLI's TLS error messages.

use std::fs;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use rempart_mutual_tls::certificate::to_pem;
use rempart_tests::{Cluster, WAIT_TIMEOUT, until, write_secret};

use super::{CliUser, UNREACHABLE, USAGE, check_failure};

/// Creates a self-signed certificate with `openssl req -x509`, which is both CA and server certificate.
fn write_self_signed(dir: &Path) {
    let mut command = std::process::Command::new("openssl");
    command.args(["req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "9", "-subj", "/CN=api"]);
    command.args(["-addext", "subjectAltName=IP:127.0.0.1", "-keyout", "server.key", "-out", "server.crt"]);
    let output = command.current_dir(dir).output().expect("openssl runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[tokio::test(flavor = "multi_thread")]
async fn self_signed_certificate_works_as_ca_file() {
    let dir = tempfile::tempdir().expect("a directory");
    let home = dir.path().join("alice");
    let alice = CliUser::at(&home);
    write_self_signed(&home);
    let file = |name: &str| home.join(name).display().to_string();
    let settings =
        [("REMPART_HTTP_TLS_CERT", file("server.crt")), ("REMPART_HTTP_TLS_KEY", file("server.key"))];
    let mut cluster = Cluster::start(&dir.path().join("c"), 1).await.expect("a cluster");
    cluster.kill(1);
    cluster.environment.extend(settings);
    cluster.start_controller(1).expect("it starts");
    let (token, url) = (cluster.layout.token("operator").expect("a token"), cluster.layout.url(1));
    let run = |server: &str, ca: &str, line: &str| {
        alice.run_with_env(
            &[("REMPART_SERVER", server), ("REMPART_TOKEN", &token), ("REMPART_CA_FILE", ca)],
            "",
            line,
        )
    };
    let secure = url.replace("http:", "https:");
    until("the controller to answer", WAIT_TIMEOUT, || {
        run(&secure, &file("server.crt"), "list regions").code == Some(0)
    })
    .await;
    until("the certificate's expiry to be reported", WAIT_TIMEOUT, || {
        run(&secure, &file("server.crt"), "status").stdout.contains("valid for 8 days")
    })
    .await;
    let by_hostname = secure.replace("127.0.0.1", "localhost");
    check_failure(
        &run(&by_hostname, &file("server.crt"), "list regions"),
        UNREACHABLE,
        "another name",
        &["localhost"],
    );
    std::fs::create_dir(home.join("other")).expect("a directory");
    write_self_signed(&home.join("other"));
    let output = run(&secure, &file("other/server.crt"), "list regions");
    check_failure(&output, UNREACHABLE, "another one", &["untrusted certificate authority"]);
}

/// Writes a CA certificate to `ca`, and a certificate for 127.0.0.1 signed by it to `server.crt` and `server.key` beside it.
fn write_ca(name: &str, ca: &Path) {
    let key = KeyPair::generate().expect("a key");
    let mut params = CertificateParams::new(Vec::new()).expect("parameters");
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    fs::write(ca, to_pem(params.self_signed(&key).expect("signed").der())).expect("written");
    let issuer = Issuer::new(params, key);
    let key = KeyPair::generate().expect("a key");
    let params = CertificateParams::new(vec!["127.0.0.1".to_owned()]).expect("parameters");
    let certificate = params.signed_by(&key, &issuer).expect("signed");
    fs::write(ca.with_file_name("server.crt"), to_pem(certificate.der())).expect("written");
    let key = STANDARD.encode(key.serialize_der());
    let key = format!("-----BEGIN PRIVATE KEY-----\n{key}\n-----END PRIVATE KEY-----\n");
    write_secret(&ca.with_file_name("server.key"), &key).expect("written");
}

#[tokio::test(flavor = "multi_thread")]
async fn https_verifies_the_server_certificate() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut cluster = Cluster::start(&dir.path().join("c"), 1).await.expect("a cluster");
    let token = cluster.layout.token("alice").expect("a token");
    let alice = CliUser::at(&dir.path().join("alice"));
    write_ca("own", &alice.home.join("ca.crt"));
    let (http_url, file) = (cluster.layout.url(1), |name: &str| alice.home.join(name).display().to_string());
    let secure = http_url.replace("http:", "https:");
    cluster.kill(1);
    cluster.environment.push(("REMPART_HTTP_TLS_CERT", file("server.crt")));
    cluster.environment.push(("REMPART_HTTP_TLS_KEY", file("server.key")));
    cluster.start_controller(1).expect("it starts");

    let run = |server: &str, ca: Option<&str>| {
        let mut env = vec![("REMPART_SERVER", server), ("REMPART_TOKEN", &token)];
        env.extend(ca.map(|ca| ("REMPART_CA_FILE", ca)));
        alice.run_with_env(&env, "", "list regions")
    };
    let ca = file("ca.crt");
    until("the controller to answer", WAIT_TIMEOUT, || run(&secure, Some(&ca)).code == Some(0)).await;
    // A CA file saved in a context works from any directory.
    let line = format!("context add own --server {secure} --ca-file ca.crt -t acme --token-file -");
    let output = alice.pipes(&token, &line);
    assert_eq!(output.code, Some(0), "{output:?}");
    assert!(alice.succeeds("list regions").contains("local"));
    let output =
        alice.run_with_env(&[("REMPART_SERVER", &secure), ("REMPART_TOKEN", &token)], "", "list regions");
    let expected = ["signed by an untrusted certificate authority", "--ca-file"];
    check_failure(&output, UNREACHABLE, "by the system's authorities", &expected);

    // Try another CA's certificate, and files that are not certificates.
    fs::create_dir(alice.home.join("other")).expect("a directory");
    write_ca("other", &alice.home.join("other/ca.crt"));
    check_failure(&run(&secure, Some(&file("other/ca.crt"))), UNREACHABLE, "of another authority", &expected);
    check_failure(&run(&secure, Some(&file("server.key"))), USAGE, "a key", &["contains no PEM certificate"]);
    check_failure(&run(&secure, Some("nowhere.crt")), USAGE, "no file", &["nowhere.crt"]);
    // The CA is right, but the server name does not match.
    let by_hostname = secure.replace("127.0.0.1", "localhost");
    check_failure(
        &run(&by_hostname, Some(&ca)),
        UNREACHABLE,
        "another name",
        &["certificate is invalid", "localhost"],
    );
    // Plain HTTP to a TLS listener gets its own message.
    check_failure(&run(&http_url, None), UNREACHABLE, "plain", &["does not serve plain HTTP", "https://"]);
    for line in
        [&cluster.controllers[0].daemon.log(), &fs::read_to_string(alice.config()).expect("a context")]
    {
        assert!(!line.contains("PRIVATE KEY"));
    }
}
