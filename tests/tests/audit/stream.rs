//! Tests the stream of the audit trail against rsyslog with mutual TLS, and checks its checkpoints with other code than Rempart's.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use aws_lc_rs::signature::{ED25519, UnparsedPublicKey};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rempart_tests::{Daemon, free_port, until};
use sha2::{Digest as _, Sha256};

use super::*;

/// Writes a CA, and a certificate with its key that serves both the server and the client.
fn write_certificates(dir: &Path) {
    let mut parameters = rcgen::CertificateParams::default();
    parameters.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    parameters.distinguished_name.push(rcgen::DnType::CommonName, "authority");
    let authority =
        rcgen::CertifiedIssuer::self_signed(parameters, rcgen::KeyPair::generate().expect("a key"))
            .expect("a CA");
    let key = rcgen::KeyPair::generate().expect("a key");
    let parameters = rcgen::CertificateParams::new(["127.0.0.1".to_owned()]).expect("a name");
    let certificate = parameters.signed_by(&key, &authority).expect("a certificate");
    std::fs::write(dir.join("ca.pem"), authority.pem()).expect("written");
    std::fs::write(dir.join("identity.pem"), certificate.pem() + &key.serialize_pem()).expect("written");
}

fn start_rsyslog(dir: &Path, port: u16) -> Daemon {
    let at = dir.display();
    let configuration = format!(
        r#"global(maxMessageSize="64k" defaultNetstreamDriverCAFile="{at}/ca.pem"
                  defaultNetstreamDriverCertFile="{at}/identity.pem" defaultNetstreamDriverKeyFile="{at}/identity.pem")
           module(load="imtcp" streamDriver.name="gtls" streamDriver.mode="1" streamDriver.authMode="x509/certvalid")
           input(type="imtcp" address="127.0.0.1" port="{port}")
           template(name="entry" type="string" string="%msg%\n")
           if $app-name == "rempart" and $procid == "1" then action(type="omfile" file="{at}/audit.jsonl" template="entry")"#
    );
    std::fs::write(dir.join("rsyslog.conf"), configuration).expect("written");
    let mut command = Command::new("/usr/sbin/rsyslogd");
    command.args(["-n", "-iNONE", "-f"]).arg(dir.join("rsyslog.conf"));
    Daemon::spawn("rsyslog", command, &dir.join("rsyslog.log")).expect("it starts")
}

fn root(leaves: &[&str]) -> Vec<u8> {
    if let [leaf] = leaves {
        return Sha256::digest([&[0], leaf.as_bytes()].concat()).to_vec();
    }
    let (left, right) = leaves.split_at(leaves.len().next_power_of_two() / 2);
    Sha256::digest([vec![1], root(left), root(right)].concat()).to_vec()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn log_server_gets_every_entry_despite_its_outage_and_a_new_leader() {
    let (dir, port) = (tempfile::tempdir().expect("a directory"), free_port().expect("a port"));
    let path = dir.path().to_owned();
    write_certificates(&path);
    let [url, ca, identity] = [
        format!("tls://127.0.0.1:{port}"),
        format!("{}/ca.pem", path.display()),
        format!("{}/identity.pem", path.display()),
    ];
    let settings = [
        ("REMPART_AUDIT_SYSLOG", &*url),
        ("REMPART_AUDIT_SYSLOG_CA_FILE", &ca),
        ("REMPART_AUDIT_SYSLOG_IDENTITY_FILE", &identity),
    ];
    let rsyslog = start_rsyslog(&path, port);
    let mut fixture = Fixture::start(dir, 3, &settings).await;
    let received = || std::fs::read_to_string(path.join("audit.jsonl")).unwrap_or_default();
    until("the first entries", WAIT_TIMEOUT, || received().contains("globex")).await;

    rsyslog.terminate();
    // A follower passes its refusals and checkpoints to the leader.
    let operators = [1, 2, 3].map(|id| fixture.cluster.client(id, "operator").expect("a client"));
    for operator in &operators {
        operator.delete(&workspace("prod")).await.expect_err("forbidden");
    }
    fixture.refusals(3).await;
    let signed = tokio::join!(
        operators[0].sign_audit_trail(),
        operators[1].sign_audit_trail(),
        operators[2].sign_audit_trail()
    );
    assert!(matches!(signed, (Ok(()), Ok(()), Ok(()))), "{signed:?}");
    until_some("the finding", WAIT_TIMEOUT, || async {
        let findings = fixture.operator.installation().await.map_err(|error| error.to_string())?.findings;
        findings.iter().any(|finding| finding.symptom == "audit-stream").then_some(()).ok_or_else(String::new)
    })
    .await;
    let leader = fixture.cluster.leader(&operators).await;
    fixture.cluster.kill(leader);
    fixture.cluster.start_controller(leader).expect("it starts");
    fixture.cluster.ready(leader).await.expect("ready");
    let _rsyslog = start_rsyslog(&path, port);
    fixture.write_and_sign("last").await;
    let note = std::fs::read_to_string(path.join("last")).expect("a checkpoint");
    until("the last checkpoint", WAIT_TIMEOUT, || received().contains(&json!(note).to_string())).await;

    let (received, mut entries) = (received(), BTreeMap::new());
    for line in received.lines().filter(|line| !line.contains("sign-checkpoint")) {
        let entry: Value = serde_json::from_str(line).expect("JSON");
        entries.insert((entry["index"].as_u64(), entry["ordinal"].as_u64()), line);
    }
    let (lines, leaves) = (Vec::from_iter(note.lines()), Vec::from_iter(entries.into_values()));
    assert_eq!(lines[1..3], [leaves.len().to_string(), STANDARD.encode(root(&leaves))]);
    let key = fixture.operator.audit_tree(None, 0).await.expect("a key").key;
    let public = STANDARD.decode(key.splitn(3, '+').last().unwrap_or_default()).expect("base64");
    let signature = STANDARD.decode(lines[4].rsplit(' ').next().unwrap_or_default()).expect("base64");
    let text = lines[..3].join("\n") + "\n";
    UnparsedPublicKey::new(&ED25519, &public[1..])
        .verify(text.as_bytes(), &signature[4..])
        .expect("a valid signature");
    for id in 1..=3 {
        fixture.rempart_at(id, &format!("audit verify last --all-tenants --key {key}")).expect("intact");
    }
}
