//! Runs `receivers.py`: mail servers that require TLS and a password, and a webhook receiver that verifies signatures.

use std::process::Command;

use rempart_api::client::Client;
use rempart_api::{Kind, Urn};
use rempart_tests::{
    Cluster, Daemon, WAIT_TIMEOUT, free_port, repository, stdout_of, tenant_command, until_some,
};
use serde_json::{Value, json};

pub(crate) const WEBHOOK_ADDRESS: &str = "127.0.0.2";

pub(crate) struct Receivers {
    daemon: Daemon,
    pub(super) http_port: u16,
    /// The ports of the mail servers with STARTTLS, with TLS from the start, and without TLS.
    pub(super) smtp_ports: [u16; 3],
    dir: tempfile::TempDir,
}

/// Returns a self-signed certificate for `localhost` and its key, which expire at the end of `year`.
pub(super) fn certificate(year: i32) -> (String, String) {
    let mut parameters = rcgen::CertificateParams::new(["localhost".to_owned()]).expect("a name");
    parameters.not_after = rcgen::date_time_ymd(year, 12, 31);
    let key = rcgen::KeyPair::generate().expect("a key");
    (parameters.self_signed(&key).expect("a certificate").pem(), key.serialize_pem())
}

impl Receivers {
    /// Starts the servers. The webhook receiver listens on `http_address`.
    pub(crate) async fn start(http_address: &str) -> Receivers {
        let dir = tempfile::tempdir().expect("a directory");
        let (chain, key) = certificate(2100);
        std::fs::write(dir.path().join("tls.crt"), chain).expect("written");
        std::fs::write(dir.path().join("tls.key"), key).expect("written");
        let [http_port, smtp_ports @ ..] = [(); 4].map(|()| free_port().expect("a port"));
        let mut command = Command::new("/usr/bin/python3");
        command.arg(repository().join("tests/tests/notifications/receivers.py")).arg(dir.path());
        command.arg(http_address).arg(http_port.to_string()).args(smtp_ports.map(|port| port.to_string()));
        let daemon = Daemon::spawn("receivers", command, &dir.path().join("log")).expect("it starts");
        let receivers = Receivers { daemon, http_port, smtp_ports, dir };
        receivers.received("ready", 1).await;
        receivers
    }

    /// Returns the settings with which a controller reaches them.
    pub(crate) fn settings(&self) -> [(&'static str, String); 4] {
        [
            ("SSL_CERT_FILE", self.dir.path().join("tls.crt").display().to_string()),
            ("REMPART_SMTP_URL", format!("smtp://cloud:p%40ss@localhost:{}", self.smtp_ports[0])),
            ("REMPART_SMTP_FROM", "Example Cloud <cloud@example.eu>".to_owned()),
            ("REMPART_WEBHOOK_NETWORKS", format!("{WEBHOOK_ADDRESS}/32")),
        ]
    }

    pub(super) fn verify_with(&self, secret: &str) {
        std::fs::write(self.dir.path().join("secret"), secret).expect("written");
    }

    /// Gives the tenant `acme` a webhook.
    pub(crate) async fn subscribe(&self, owner: &Client) {
        let secret = format!("whsec_{}", "A".repeat(32));
        self.verify_with(&secret);
        let url = format!("http://{WEBHOOK_ADDRESS}:{}/ok", self.http_port);
        let channel = Urn::in_tenant(Kind::NotificationChannel, "acme", "hook");
        owner
            .put(&channel, &json!({ "spec": { "url": url, "signingSecret": secret } }))
            .await
            .expect("a channel");
    }

    /// Gives the tenant `acme` the confirmed address `ops@example.eu`.
    pub(crate) async fn subscribe_by_mail(&self, cluster: &Cluster, owner: &Client) {
        let channel = Urn::in_tenant(Kind::NotificationChannel, "acme", "mail");
        owner.put(&channel, &json!({ "spec": { "email": "ops@example.eu" } })).await.expect("a channel");
        let mail = self.received("confirm mail ", 1).await.remove(0);
        let code = mail["body"].as_str().and_then(|body| body.split("confirm mail ").nth(1)?.get(..19));
        let line = format!("channel confirm mail {}", code.expect("a code"));
        stdout_of(&mut tenant_command(cluster, self.dir.path(), &line));
    }

    /// Waits for a webhook of this type, asserts that it is signed, and returns its resources.
    pub(crate) async fn event(&self, kind: &str) -> String {
        let request = self.received(&format!(r#""type": "{kind}""#), 1).await.remove(0);
        assert_eq!(request["signed"], true, "{request}");
        request["body"]["data"]["resources"].to_string()
    }

    /// Waits until they have reported `count` messages that contain `text`, and returns them.
    pub(crate) async fn received(&self, text: &str, count: usize) -> Vec<Value> {
        until_some(text, WAIT_TIMEOUT, || async {
            let log = self.log();
            let lines = log.lines().filter(|line| line.contains(text));
            let found = Vec::from_iter(lines.filter_map(|line| serde_json::from_str(line).ok()));
            if found.len() >= count { Ok(found) } else { Err(log) }
        })
        .await
    }

    pub(crate) fn log(&self) -> String {
        self.daemon.log()
    }
}
