//! A public HTTPS balancer under load, with certificates from a real authority and from uploads.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use rempart_api::Kind;
use rempart_tests::{ExternalNetwork, WAIT_TIMEOUT, stdout_of, until, until_some};
use serde_json::{Value, json};

use super::{migrate, start};
use crate::migration::scenario::{host, rempart};
use crate::traffic::fixture::{Fixture, Guest, Host};
use crate::traffic::pebble::Pebble;

const CREATE: &str = "lb create web --public --port 443/https --domain Shop.example --member near --admit --check-path / --check-timeout 10";

/// An external client of the balancer.
#[derive(Clone)]
struct Visitor {
    dir: PathBuf,
    address: IpAddr,
}

/// About ten requests a second, until it is finished.
struct Load(Sender<()>, JoinHandle<Vec<String>>);

impl Visitor {
    /// Creates the balancer.
    async fn of_new_balancer(fixture: &Fixture) -> Visitor {
        let began = Instant::now();
        rempart(fixture, CREATE);
        let status = await_status(fixture, Kind::LoadBalancer, |_| true).await;
        let address =
            status["publicAddresses"][0].as_str().and_then(|text| text.parse().ok()).expect("an address");
        let visitor = Visitor { dir: fixture.dir.path().to_owned(), address };
        until("the redirect", WAIT_TIMEOUT, || {
            visitor
                .get("--connect-timeout 0.1 -i shop.example")
                .is_ok_and(|page| page.contains("https://shop.example/"))
        })
        .await;
        fixture.log_progress(&format!(
            "the proxy answered {:.2} s after the command began",
            began.elapsed().as_secs_f64()
        ));
        visitor
    }

    fn get(&self, arguments: &str) -> Result<String, String> {
        let curl = format!("curl -fsS --noproxy * -m 30 --connect-to ::{}: {arguments}", self.address);
        ExternalNetwork::attach(&self.dir).run(&curl).map_err(|error| error.to_string())
    }

    /// Waits until `member` answers with a certificate for `domain` that `root` has signed, and returns that certificate's details.
    async fn await_page(&self, root: &Path, domain: &str, member: &str) -> String {
        until_some(&format!("{member} to answer for {domain}"), WAIT_TIMEOUT, || async {
            let page = self.get(&format!(
                "--connect-timeout 1 --cacert {} -w |%{{certs}} https://{domain}/",
                root.display()
            ))?;
            page.rsplit_once('|')
                .filter(|_| page.contains(&format!("<h1>{member}")))
                .map(|(_, details)| details.to_owned())
                .ok_or(page.clone())
        })
        .await
    }

    async fn await_renewal(&self, pebble: &Pebble) {
        let served = || self.await_page(&pebble.root, "shop.example", "near");
        let first = served().await;
        until_some("a renewed certificate", WAIT_TIMEOUT, || async {
            if served().await == first { Err(first.clone()) } else { Ok(()) }
        })
        .await;
    }

    /// Starts a load that does not verify certificates, because those of the tests can expire on a busy server.
    fn load(&self) -> Load {
        let (visitor, (stop, stopped)) = (self.clone(), channel());
        Load(
            stop,
            std::thread::spawn(move || {
                let turns = std::iter::repeat_with(|| stopped.recv_timeout(Duration::from_millis(100)));
                turns
                    .take_while(|turn| *turn == Err(RecvTimeoutError::Timeout))
                    .filter_map(|_| visitor.get("-k https://shop.example/").err())
                    .collect()
            }),
        )
    }
}

impl Load {
    fn failures(self) -> Vec<String> {
        drop(self.0);
        self.1.join().expect("no panic")
    }
}

async fn await_status(fixture: &Fixture, kind: Kind, condition: impl Fn(&Value) -> bool) -> Value {
    fixture
        .wait_for_status(&fixture.in_workspace(kind, "web"), "to have the expected status", condition)
        .await
}

async fn start_member(fixture: &Fixture, name: &str, position: usize) -> Guest {
    let guest = start(fixture, name, position).await;
    guest.wait_for_console("tiny: address eth0 10.").await;
    guest
}

/// Uploads certificates as people save them, and checks that the bad ones are refused with their cause and the good one is served.
async fn check_uploads(fixture: &Fixture, visitor: &Visitor) {
    let script = r"name='-subj /CN=own -addext subjectAltName=DNS:own.example'
        openssl genrsa -traditional -out own.key 2048
        openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=ca -keyout ca.key -out ca.pem
        openssl req -new -key own.key $name -out own.csr
        sign='openssl x509 -req -in own.csr -copy_extensions copy -CA ca.pem -CAkey ca.key'
        $sign -out own.pem; $sign -sha1 -out sha1.pem; $sign -days -1 -out expired.pem
        openssl req -x509 -newkey rsa:1024 -nodes $name -keyout short.key -out short.pem
        openssl pkey -in own.key -aes128 -passout pass:word -out locked.key
        (cat own.pem; head -n 4 ca.pem) >cut.pem
        (echo 'bind :1'; cat ca.pem own.key; printf '\357\273\277'; cat own.pem) | sed 's/$/\r/' >windows.pem";
    let dir = fixture.dir.path();
    stdout_of(Command::new("sh").args(["-ec", script]).current_dir(dir));
    let (urn, read) = (fixture.in_workspace(Kind::Certificate, "own"), |name: &str| {
        std::fs::read_to_string(dir.join(name)).expect("a file")
    });
    for (chain, key, cause) in [
        ("own.csr", "own.key", "not a certificate in PEM"),
        ("expired.pem", "own.key", "has expired"),
        ("sha1.pem", "own.key", "SHA-1"),
        ("short.pem", "short.key", "2048 bits"),
        ("cut.pem", "own.key", "damaged"),
        ("own.pem", "ca.key", "does not belong"),
        ("own.pem", "locked.key", "passphrase"),
    ] {
        let body = json!({ "spec": { "certificate": read(chain), "privateKey": read(key) } });
        let refusal = fixture.alice.put(&urn, &body).await.expect_err(chain).to_string();
        assert!(refusal.contains(cause), "{chain} with {key}: {refusal}");
    }
    let shown =
        rempart(fixture, &format!("cert upload own --certificate {}/windows.pem -o json", dir.display()));
    assert!(shown.contains("own.example") && !shown.to_lowercase().contains("private"), "{shown}");
    rempart(fixture, "lb update web --certificate web --certificate own");
    visitor.await_page(&dir.join("ca.pem"), "own.example", "near").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn certificates_are_issued_renewed_and_uploaded_under_load() {
    let mut fixture = Fixture::open().await;
    fixture.create_network("default").await;
    start_member(&fixture, "near", 0).await;
    let visitor = Visitor::of_new_balancer(&fixture).await;
    await_status(&fixture, Kind::Certificate, |status| status.to_string().contains("acme-directory")).await;
    let pebble = Pebble::start(&mut fixture, 15).await;
    rempart(&fixture, "cert request web --domain Shop.example");
    await_status(&fixture, Kind::LoadBalancer, |status| {
        status.to_string().contains("could not validate shop.example")
    })
    .await;
    Pebble::set_address(&fixture, visitor.address);
    rempart(&fixture, "lb update web --domain Shop.example");
    visitor.await_page(&pebble.root, "shop.example", "near").await;
    assert!(
        rempart(&fixture, &format!("net trace 192.0.2.1 {} 443", visitor.address))
            .contains("opens its own connection")
    );

    let load = visitor.load();
    fixture.hosts.iter_mut().for_each(Host::restart_agent);
    check_uploads(&fixture, &visitor).await;
    visitor.await_renewal(&pebble).await;
    rempart(&fixture, "lb add-route web own.example/api --least-connections");
    until("the route", WAIT_TIMEOUT, || {
        visitor.get("-k https://own.example/api").is_err_and(|why| why.contains("503"))
    })
    .await;

    // The upload outlasts its removal and its deletion, for as long as its successor cannot be validated.
    Pebble::set_address(&fixture, [127, 0, 0, 1].into());
    for line in [
        "cert request next --domain own.example",
        "lb update web --certificate web --certificate next",
        "cert delete own --yes",
    ] {
        rempart(&fixture, line);
    }
    until("the order to fail", WAIT_TIMEOUT, || {
        rempart(&fixture, "cert show next").contains("could not validate")
    })
    .await;
    visitor.await_page(&fixture.dir.path().join("ca.pem"), "own.example", "near").await;
    Pebble::set_address(&fixture, visitor.address);
    rempart(&fixture, "cert request next --domain own.example");
    visitor.await_page(&pebble.root, "own.example", "near").await;
    assert_eq!(load.failures(), [""; 0]);
    let clear_keys = Command::new("grep")
        .args(["-rl", "-e", "BEGIN RSA PRIVATE KEY"])
        .arg(&fixture.cluster.layout.dir)
        .output()
        .expect("it runs");
    assert_eq!(String::from_utf8_lossy(&clear_keys.stdout), "", "the controllers store keys only sealed");

    rempart(&fixture, "lb delete web --yes");
    rempart(&fixture, "cert delete next --yes");
    until("the fronts to be gone", WAIT_TIMEOUT, || {
        fixture.hosts.iter().flat_map(Host::networks).count() == 1
    })
    .await;
    assert!(!rempart(&fixture, "cert list").contains("automatic"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn proxies_survive_a_new_leader_and_the_loss_of_members_and_hosts() {
    let mut fixture = Fixture::open_hosts(3, 3, |_, _| {}).await;
    fixture.create_network("default").await;
    let (near, far) = (start_member(&fixture, "near", 0).await, start_member(&fixture, "far", 1).await);
    let pebble = Pebble::start(&mut fixture, 45).await;
    fixture.wait_until_connected().await;
    // The fronts go to the second and the third host, and `far` then leaves the second.
    fixture.operator.act(&host(0), "cordon").await.expect("accepted");
    let visitor = Visitor::of_new_balancer(&fixture).await;
    Pebble::set_address(&fixture, visitor.address);
    rempart(&fixture, "lb update web --port 8000:80/http --domain shop.example");
    fixture.operator.act(&host(0), "uncordon").await.expect("accepted");
    visitor.await_page(&pebble.root, "shop.example", "near").await;

    let load = visitor.load();
    rempart(&fixture, "lb add-member web far");
    visitor.await_page(&pebble.root, "shop.example", "far").await;
    fixture.operator.act(&host(2), "cordon").await.expect("accepted");
    let far = migrate(&fixture, &far).await;
    fixture.operator.act(&host(2), "uncordon").await.expect("accepted");
    visitor.await_page(&pebble.root, "shop.example", "far").await;
    rempart(&fixture, "lb remove-member web far");
    let operators = [1, 2, 3].map(|id| fixture.cluster.client(id, "operator").expect("a client"));
    let leader = fixture.cluster.leader(&operators).await;
    fixture.cluster.kill(leader);
    visitor.await_renewal(&pebble).await;
    fixture.cluster.start_controller(leader).expect("it starts");
    fixture.cluster.ready(leader).await.expect("it is ready");
    assert_eq!(load.failures(), [""; 0]);
    fixture.log_progress(
        "no request has failed in a member's migration and drain, or in a renewal by a new leader",
    );

    rempart(&fixture, "lb add-member web far");
    visitor.await_page(&pebble.root, "shop.example", "far").await;
    let (load, address) = (visitor.load(), visitor.address.to_string());
    far.command("kill $(pidof httpd)", "").await;
    await_status(&fixture, Kind::LoadBalancer, |status| {
        status["hasStandby"] == true && status["members"][1]["state"] == "refused"
    })
    .await;
    assert!(fixture.hosts[1].answers_for(&address));
    fixture.operator.act(&host(1), "drain").await.expect("accepted");
    until("the front to leave", WAIT_TIMEOUT, || fixture.hosts[1].networks().is_empty()).await;
    await_status(&fixture, Kind::LoadBalancer, |status| status["hasStandby"] == true).await;
    let failures = load.failures();
    assert!(failures.len() <= 2, "only a request in progress may fail each time: {failures:?}");
    fixture.log_progress(&format!(
        "{} requests have failed in a member's death and the holder's drain",
        failures.len()
    ));

    (1..=3).for_each(|id| fixture.cluster.kill(id));
    fixture.external.set_links(3, &fixture.hosts[2].hypervisor.network(), false).expect("it is cut off");
    let died = Instant::now();
    until("the standby to serve", WAIT_TIMEOUT, || {
        visitor.get("-k --connect-timeout 0.3 https://shop.example/").is_ok()
    })
    .await;
    fixture.log_progress(&format!("the standby served after {:.2} s", died.elapsed().as_secs_f64()));
    assert!(died.elapsed() < Duration::from_secs(3));
    let requests = r"for _ in 1 2 3 4; do (printf 'GET / HTTP/1.0\r\n\r\n'; sleep 1) | nc -w 9 web.internal 8000; done | grep -c '<h1>near'";
    near.command(&format!("echo answers=$({requests})."), "answers=4.").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workspaces_share_an_account_but_no_validation() {
    let mut fixture = Fixture::open().await;
    let _pebble = Pebble::start(&mut fixture, 86_400).await;
    fixture.wait_until_connected().await;
    let status = |line: String| {
        serde_json::from_str::<Value>(&rempart(&fixture, &format!("{line} -o json"))).expect("JSON")["status"]
            .take()
    };
    let [owner, rival] = ["owner", "rival"].map(|workspace| {
        rempart(&fixture, &format!("create workspace {workspace}"));
        let created = status(format!("lb create web -w {workspace} --public --port 80/http"));
        created["publicAddresses"][0].as_str().and_then(|text| text.parse().ok()).expect("an address")
    });
    for (workspace, domain, address, is_issued, accounts) in [
        ("rival", "rival.example", rival, true, 1),
        ("owner", "old.example", owner, true, 1),
        ("owner", "new.example", owner, true, 1),
        // The shared account has a valid authorisation for this name, which no certificate lists any more.
        ("rival", "old.example", owner, false, 1),
        ("rival", "new.example", owner, false, 2),
        // A site can still move to another workspace.
        ("rival", "new.example", rival, true, 2),
    ] {
        Pebble::set_address(&fixture, address);
        rempart(&fixture, &format!("lb update web -w {workspace} --port 443/https --domain {domain}"));
        let outcome = until_some("the end of the order", WAIT_TIMEOUT, || async {
            let status = status(format!("cert show web -w {workspace}"));
            let (has_name, text) = (status["validFor"][0] == domain, status.to_string());
            if has_name || text.contains("could not validate") { Ok(has_name) } else { Err(text) }
        });
        assert_eq!(
            (outcome.await, Pebble::account_count(&fixture)),
            (is_issued, accounts),
            "{workspace}: {domain}"
        );
    }
}
