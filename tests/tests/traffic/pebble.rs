//! Pebble, a real ACME certificate authority, in the external network of a fixture.

use std::net::IpAddr;
use std::path::PathBuf;

use rempart_tests::pebble::{self, MANAGEMENT_ADDRESS};
use rempart_tests::{Daemon, Forwarder, WAIT_TIMEOUT, free_port, until};
use serde_json::json;

use crate::traffic::fixture::Fixture;

pub(crate) struct Pebble {
    _daemons: [Daemon; 2],
    /// The file with the root certificate of the issued certificates.
    pub(crate) root: PathBuf,
}

impl Pebble {
    /// Starts the authority and its DNS server, and restarts the controllers with the settings for it.
    pub(crate) async fn start(fixture: &mut Fixture, lifetime_seconds: u32) -> Pebble {
        let dir = fixture.dir.path().to_owned();
        let port = free_port().expect("a port");
        pebble::prepare(&dir, port, Some(lifetime_seconds)).expect("it is configured");
        Forwarder::default().forward_into(fixture.external.namespace(), port).expect("the port is free");
        let spawn = |(program, arguments): (&str, &str)| {
            let mut command = pebble::command(&dir, &format!("{program} {arguments}"));
            command.env("PEBBLE_AUTHZREUSE", "100");
            Daemon::spawn(program, command, &dir.join(format!("{program}.log"))).expect("it starts")
        };
        let daemons = [
            ("pebble-challtestsrv", "-defaultIPv6= -http01= -https01= -tlsalpn01="),
            ("pebble", "-config pebble.json -dnsserver 127.0.0.1:8053"),
        ]
        .map(spawn);
        let root = dir.join("root.pem");
        let fetch =
            format!("curl -fk --noproxy * -o {} https://{MANAGEMENT_ADDRESS}/roots/0", root.display());
        until("Pebble to start", WAIT_TIMEOUT, || fixture.external.run(&fetch).is_ok()).await;

        let cluster = &mut fixture.cluster;
        cluster.environment.extend(pebble::controller_settings(&dir, port));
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
