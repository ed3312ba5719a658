//! Pebble, a real ACME certificate authority, in the external network of a fixture.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::process::Command;

use rempart_tests::{Daemon, ExternalNetwork, WAIT_TIMEOUT, until};
use serde_json::json;
use tokio::net::{TcpListener, TcpStream};

use crate::traffic::fixture::Fixture;

const DIRECTORY: &str = "127.0.0.1:14000";

pub(crate) struct Pebble {
    _daemons: [Daemon; 2],
    /// The file with the root certificate of the issued certificates.
    pub(crate) root: PathBuf,
}

impl Pebble {
    /// Starts the authority and its DNS server, and restarts the controllers with the settings for it.
    pub(crate) async fn start(fixture: &mut Fixture, lifetime_seconds: u32) -> Pebble {
        let dir = fixture.dir.path().to_owned();
        let own = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("a certificate");
        let config = json!({ "pebble": {
            "listenAddress": DIRECTORY, "managementListenAddress": "127.0.0.1:15000", "httpPort": 80, "tlsPort": 443,
            "certificate": "pebble.pem", "privateKey": "pebble.key", "certificateValidityPeriod": lifetime_seconds,
        } });
        for (name, text) in [
            ("pebble.pem", own.cert.pem()),
            ("pebble.key", own.signing_key.serialize_pem()),
            ("pebble.json", config.to_string()),
        ] {
            std::fs::write(dir.join(name), text).expect("it is written");
        }
        let spawn = |(program, arguments): (&str, &str)| {
            let mut command = Command::new("nsenter");
            command
                .arg(format!("--net={}", fixture.external.namespace().display()))
                .arg(program)
                .args(arguments.split(' '));
            command.current_dir(&dir).envs([
                ("PEBBLE_VA_NOSLEEP", "1"),
                ("PEBBLE_WFE_NONCEREJECT", "0"),
                ("PEBBLE_AUTHZREUSE", "100"),
            ]);
            Daemon::spawn(program, command, &dir.join(format!("{program}.log"))).expect("it starts")
        };
        let daemons = [
            ("pebble-challtestsrv", "-defaultIPv6= -http01= -https01= -tlsalpn01="),
            ("pebble", "-config pebble.json -dnsserver 127.0.0.1:8053"),
        ]
        .map(spawn);
        let root = dir.join("root.pem");
        let fetch = format!("curl -fk --noproxy * -o {} https://127.0.0.1:15000/roots/0", root.display());
        until("Pebble to start", WAIT_TIMEOUT, || fixture.external.run(&fetch).is_ok()).await;

        let (cluster, ca_file) = (&mut fixture.cluster, dir.join("pebble.pem").display().to_string());
        cluster.environment.push(("REMPART_ACME_DIRECTORY", format!("https://{}/dir", relay(dir).await)));
        cluster.environment.push(("REMPART_ACME_CA_FILE", ca_file));
        for id in 1..=cluster.layout.founders {
            cluster.kill(id);
            cluster.start_controller(id).expect("it starts");
            cluster.ready(id).await.expect("it is ready");
        }
        Pebble { _daemons: daemons, root }
    }

    pub(crate) fn account_count(fixture: &Fixture) -> usize {
        let log = std::fs::read_to_string(fixture.dir.path().join("pebble.log")).expect("a log");
        log.matches("accounts in memory").count()
    }

    /// Makes every name resolve to `address`. Until then, they resolve to the authority's own loopback.
    pub(crate) fn set_address(fixture: &Fixture, address: IpAddr) {
        let request =
            format!("curl -f --noproxy * -d {} 127.0.0.1:8055/set-default-ipv4", json!({ "ip": address }));
        fixture.external.run(&request).expect("the DNS server accepts it");
    }
}

/// Returns a loopback address from which the controllers reach the directory in the external network of `dir`.
async fn relay(dir: PathBuf) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address");
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let server = ExternalNetwork::attach(&dir).connect_to(DIRECTORY.parse().expect("an address"));
            tokio::spawn(async move {
                let server = server?;
                server.set_nonblocking(true)?;
                tokio::io::copy_bidirectional(&mut client, &mut TcpStream::from_std(server)?).await
            });
        }
    });
    address
}
