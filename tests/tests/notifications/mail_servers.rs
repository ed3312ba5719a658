//! Tests that e-mail goes only over verified TLS, and that a wrong setting loses none.

use rempart_tests::has_own_network;

use super::{Fixture, delivered};

impl Fixture {
    async fn restart_with(&mut self, name: &'static str, value: &str) {
        self.cluster.environment.push((name, value.to_owned()));
        self.cluster.take(1).terminate();
        self.cluster.start_controller(1).expect("it starts");
        self.cluster.ready(1).await.expect("it is ready");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn password_is_sent_only_over_verified_tls_and_refused_mail_is_retried() {
    if !has_own_network(|| ()) {
        return;
    }
    let mut fixture = Fixture::start(1).await;
    let [starttls, tls, plain] = fixture.receivers.smtp_ports;
    for (name, url) in [
        ("downgraded", format!("smtp://cloud:p%40ss@localhost:{plain}")),
        ("misnamed", format!("smtp://cloud:p%40ss@127.0.0.1:{starttls}")),
        ("misnamed-tls", format!("smtps://cloud:p%40ss@127.0.0.1:{tls}")),
    ] {
        fixture.restart_with("REMPART_SMTP_URL", &url).await;
        fixture.fails(&format!("channel create {name} --email {name}@example.eu"), "mail server");
        fixture.rempart(&format!("channel delete {name} --yes"));
    }
    assert!(!fixture.receivers.log().contains("login_at"), "{}", fixture.receivers.log());

    fixture.restart_with("REMPART_SMTP_URL", &format!("smtps://cloud:wr0ng@localhost:{tls}")).await;
    let error = fixture.fails("channel create ops --email ops@example.eu", "mail server is unavailable");
    fixture.receivers.received(&format!(r#""login_at": {tls}"#), 1).await;
    assert!(!(error + &fixture.cluster.running(1).log()).contains("wr0ng"));

    fixture.restart_with("REMPART_SMTP_URL", &format!("smtps://cloud:p%40ss@localhost:{tls}")).await;
    fixture.receivers.received("confirm ops ", 1).await;
    assert!(delivered(&fixture.alice, "ops").await["attempts"].as_u64() > Some(1));
}
