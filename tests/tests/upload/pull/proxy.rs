//! Downloads through Tinyproxy, in a network namespace without a way out, where the mirror stands in for a public server.

use rempart_tests::Daemon;
use rustls::pki_types::PrivateKeyDer;
use tokio::io::BufReader;

use super::*;

const PUBLIC: &str = "11.0.0.1";

/// Serves the mirror as `https://mirror.example`, and returns its certificate.
async fn serve_with_tls(mirror: Arc<Mirror>) -> String {
    let own = rcgen::generate_simple_self_signed(["mirror.example".to_owned()]).expect("a certificate");
    let key = PrivateKeyDer::Pkcs8(own.signing_key.serialize_der().into());
    let config =
        rustls::ServerConfig::builder_with_provider(rustls::crypto::aws_lc_rs::default_provider().into())
            .with_safe_default_protocol_versions()
            .expect("versions")
            .with_no_client_auth()
            .with_single_cert(vec![own.cert.der().clone()], key);
    let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(config.expect("they match")));
    let listener = tokio::net::TcpListener::bind((PUBLIC, 443)).await.expect("a port");
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let (accepting, mirror) = (acceptor.accept(stream), mirror.clone());
            tokio::spawn(async move { mirror.answer(BufReader::new(accepting.await?)).await });
        }
    });
    own.cert.pem()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_proxy_is_asked_only_for_public_destinations() {
    if !rempart_tests::has_own_network_and_mounts() {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let write = |name: &str, text: &str| {
        std::fs::write(dir.path().join(name), text).expect("written");
        dir.path().join(name).display().to_string()
    };
    stdout_of(Command::new("ip").args(["link", "set", "lo", "up"]));
    stdout_of(Command::new("ip").args(["address", "add", PUBLIC, "dev", "lo"]));
    let hosts =
        write("hosts", &format!("127.0.0.1 localhost\n{PUBLIC} mirror.example\n10.0.0.1 internal.example\n"));
    stdout_of(Command::new("mount").args(["--bind", &hosts, "/etc/hosts"]));
    let mirror = Mirror::start().await;
    let authority = write("ca.pem", &serve_with_tls(mirror.clone()).await);
    let file = noise(MIB, 1);
    mirror.put("a.raw", &file);

    for (resolves, destination) in [("false", PUBLIC), ("true", "mirror.example")] {
        let (mut command, log) = (Command::new("tinyproxy"), dir.path().join(resolves));
        command.args([
            "-d",
            "-c",
            &write("proxy.conf", "Listen 127.0.0.1\nPort 3128\nBasicAuth cloud se.cret\nLogLevel Connect\n"),
        ]);
        let _proxy = Daemon::spawn("tinyproxy", command, &log).expect("it starts");
        let settings = [
            ("REMPART_DOWNLOAD_PROXY", "http://cloud:se%2Ecret@127.0.0.1:3128"),
            ("REMPART_DOWNLOAD_PROXY_RESOLVES", resolves),
            ("REMPART_TENANT_DOWNLOAD_NETWORKS", NETWORK),
            ("SSL_CERT_FILE", &authority),
        ];
        let fixture = Fixture::open(1, &settings).await;
        let pull = |name: &str, server: &str| {
            format!("image pull {server}/a.raw --name {name} --checksum {}", sha256_of(&file))
        };
        json_of(&fixture, &pull("public", "https://mirror.example"));
        json_of(&fixture, &pull("direct", &mirror.url));
        for internal in
            ["https://internal.example", "https://169.254.169.254", "https://[::1]", "http://mirror.example"]
        {
            fails(
                &fixture,
                &pull("i", &format!("https://mirror.example/to/{internal}")),
                "resolve to a public address",
            );
        }
        let log = std::fs::read_to_string(log).expect("a log");
        let requests: Vec<&str> = log.lines().filter(|line| line.contains("Request (")).collect();
        assert!(
            !requests.is_empty()
                && requests.iter().all(|line| line.contains(&format!("CONNECT {destination}:443"))),
            "{log}"
        );
    }
}
