//! Tests power-offs through Redfish, against OpenStack's BMC emulator, whose servers take up to 11 s to go off.

use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use rempart_tests::{
    Cluster, Daemon, SimulatedFleet, WAIT_TIMEOUT, fleet_directory, free_port, require_program, run,
    try_until_some, until, until_some,
};
use rustix::process::Signal;
use serde_json::{Value, json};

use super::site::Site;
use crate::migration::scenario::{self, NAME};
use crate::operate::status::{json_of, rempart, symptoms};

const EMULATOR: &str = "sushy-emulator";
const PASSWORD: &str = "correct horse";
const HTPASSWD: &str = "admin:$2b$04$D6ccGs/lVPW5PAaXXezEyuPzj5lTTSe8vGqyP7b9BPB8./ley9nzu";
const OWN_SERVER: &str = "11111111-2222-4333-8444-555555555555";
const OTHER_SERVER: &str = "aaaaaaaa-2222-4333-8444-555555555555";

/// A BMC on loopback, with a self-signed certificate that names no address.
struct Bmc {
    url: String,
    /// As OpenSSL prints it: in upper case, with colons.
    fingerprint: String,
    /// A file with the password, as a Windows editor saves it.
    password_file: String,
    daemon: Daemon,
}

impl Bmc {
    async fn start(dir: &Path, servers: &[&str]) -> Bmc {
        let path = |name: &str| dir.join(name).display().to_string();
        let fingerprint = create_certificate(dir, "bmc", "-newkey rsa:2048");
        let systems = servers
            .iter()
            .map(|uuid| json!({ "uuid": uuid, "name": &uuid[..8], "power_state": "On", "nics": [] }));
        let settings = [
            ("FAKE_SYSTEMS", json!(systems.collect::<Vec<_>>())),
            ("AUTH_FILE", json!(path("htpasswd"))),
            ("STATE_DIR", json!(path("bmc-state"))),
        ];
        let settings = settings.map(|(name, value)| format!("SUSHY_EMULATOR_{name} = {value}\n")).concat();
        let saved_password = format!("\u{feff}{PASSWORD}\r\n");
        for (name, text) in [("bmc.conf", &*settings), ("htpasswd", HTPASSWD), ("password", &saved_password)]
        {
            std::fs::write(path(name), text).expect("it is written");
        }
        let address = SocketAddr::from(([127, 0, 0, 1], free_port().expect("a port")));
        let flags = "--fake --config bmc.conf --ssl-certificate bmc.crt --ssl-key bmc.key -i 127.0.0.1 -p";
        let mut command = Command::new(EMULATOR);
        command.current_dir(dir).args(flags.split(' ')).arg(address.port().to_string());
        let daemon = Daemon::spawn(EMULATOR, command, &dir.join("bmc.log")).expect("it starts");
        until("the BMC to listen", WAIT_TIMEOUT, || TcpStream::connect(address).is_ok()).await;
        Bmc { url: format!("https://{address}"), fingerprint, password_file: path("password"), daemon }
    }

    async fn is_off(&self, server: &str) -> bool {
        let http = reqwest::Client::builder()
            .no_proxy()
            .tls_danger_accept_invalid_certs(true)
            .build()
            .expect("a client");
        let request =
            http.get(format!("{}/redfish/v1/Systems/{server}", self.url)).basic_auth("admin", Some(PASSWORD));
        let system: Value = request.send().await.expect("a response").json().await.expect("JSON");
        system["PowerState"] == "Off"
    }
}

/// Creates the self-signed certificate `NAME.crt` and its key, and returns its fingerprint.
fn create_certificate(dir: &Path, name: &str, options: &str) -> String {
    let openssl =
        |line: String| run(Command::new("openssl").current_dir(dir).args(line.split(' '))).expect("it runs");
    openssl(format!("req -x509 {options} -nodes -subj /CN=bmc -keyout {name}.key -out {name}.crt"));
    let printed = openssl(format!("x509 -in {name}.crt -noout -fingerprint -sha256")).stdout;
    String::from_utf8_lossy(&printed).trim().rsplit('=').next().expect("a fingerprint").to_owned()
}

/// Starts a TLS server like that of an old BMC, and returns it with the flags of `set-bmc` that lead to it.
async fn start_outdated_server(dir: &Path, certificate: &str, options: &str) -> (Daemon, String) {
    let fingerprint = create_certificate(dir, "old", certificate);
    let address = SocketAddr::from(([127, 0, 0, 1], free_port().expect("a port")));
    let mut command = Command::new("openssl");
    command
        .current_dir(dir)
        .args(format!("s_server -www {options} -cert old.crt -key old.key -accept {address}").split(' '));
    let server = Daemon::spawn("openssl", command, &dir.join("openssl.log")).expect("it starts");
    until("the server to listen", WAIT_TIMEOUT, || TcpStream::connect(address).is_ok()).await;
    (server, format!("--url https://{address} --fingerprint {fingerprint}"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn operator_sets_a_bmc_up_and_powers_only_that_server_off() {
    if !require_program(EMULATOR) {
        return;
    }
    let (dir, memory) = (tempfile::tempdir().expect("a temporary directory"), fleet_directory());
    let bmc = Bmc::start(dir.path(), &[OWN_SERVER, OTHER_SERVER]).await;
    let cluster = Cluster::start(&dir.path().join("c"), 1).await.expect("a cluster");
    let (addresses, flags) = (cluster.layout.internal_addresses(), ["--system-uuid", OWN_SERVER]);
    let fleet = SimulatedFleet::start(memory.path(), &cluster.layout, 0..1, &addresses, &flags)
        .await
        .expect("a fleet");
    let wait_for_state = async |state: &str| {
        let host_state = || json_of(&cluster, "operator", "host show h0")["status"]["hostState"].take();
        until(&format!("the host to be {state}"), WAIT_TIMEOUT, || host_state() == state).await;
    };
    let succeeds = |line: &str| rempart(&cluster, 1, "operator", line).expect(line);
    let fails = |line: &str, cause: &str| {
        let message = rempart(&cluster, 1, "operator", line).expect_err(line);
        assert!(message.contains(cause), "{line}: {message}");
    };
    let set =
        |path: &str| format!("host set-bmc h0 --url {}{path} --password-file {}", bmc.url, bmc.password_file);
    let set_server = |server: &str| set(&format!("/redfish/v1/Systems/{server}"));
    wait_for_state("ready").await;

    fails("host power-off h0 --yes", "has no BMC");
    fails("host set-bmc h0 --url http://127.0.0.1 --username admin", "must be an HTTPS URL");
    fails(&format!("host set-bmc h0 --url {} --username admin", bmc.url), "bmcPassword");
    for (certificate, options, cause) in [
        ("-newkey rsa:2048 -config /dev/null", "-tls1_2", "not an X.509 v3 certificate"),
        ("-newkey rsa:1024", "-cipher DEFAULT@SECLEVEL=0 -tls1_2", "at least 2048 bits"),
        ("-newkey rsa:2048", "-cipher AES256-SHA -tls1_2", "with ECDHE and AES-GCM"),
    ] {
        let (_server, flags) = start_outdated_server(dir.path(), certificate, options).await;
        fails(
            &format!("host set-bmc h0 {flags} --username admin --password-file {}", bmc.password_file),
            cause,
        );
    }
    fails(&format!("{} --username root", set("")), &bmc.fingerprint.replace(':', "").to_lowercase());
    fails(&format!("host set-bmc h0 --fingerprint {}", "0".repeat(64)), "not trusted");
    fails(&format!("host set-bmc h0 --fingerprint {}", bmc.fingerprint), "rejects the user name or password");
    assert!(symptoms(&json_of(&cluster, "operator", "status")).contains(&"bmc-unusable"));
    // Only entering the password again causes another login, and no other change of the host does.
    let refusals = || bmc.daemon.log().matches(" 401 ").count();
    succeeds("label host h0 row=1");
    let repeated = try_until_some("a second login", Duration::from_secs(2), || async {
        (refusals() > 1).then_some(()).ok_or_else(String::new)
    });
    repeated.await.expect_err("the account would be locked");
    fails(&set(""), "rejects the user name or password");
    assert_eq!(refusals(), 2);
    fails("host set-bmc h0 --username admin", "manages several servers");
    fails(&set_server(OTHER_SERVER), &format!("this host is {OWN_SERVER}"));
    succeeds(&set_server(OWN_SERVER));

    // Other changes keep the password and the verification.
    succeeds("label host h0 rack=1");
    let view = json_of(&cluster, "operator", "host show h0");
    assert!(
        view["status"]["bmc"]["verifiedAt"].is_string() && view["spec"]["bmcPassword"].is_null(),
        "{view}"
    );
    fails("host power-off h0 --yes", "has not failed");

    fleet.stop().expect("it ends");
    wait_for_state("unreachable").await;
    succeeds(&set_server(OTHER_SERVER));
    fails("host power-off h0 --yes", "is not off yet");
    fails("host recover h0 --yes", "rempart host power-off h0");
    assert!(!bmc.is_off(OWN_SERVER).await);
    succeeds(&set_server(OWN_SERVER));
    succeeds("host power-off h0 --yes");
    assert!(bmc.is_off(OWN_SERVER).await && !bmc.is_off(OTHER_SERVER).await);
    assert!(succeeds("host show h0").contains("confirmed off by BMC"));
    succeeds("host recover h0 --yes");
    succeeds("host set-bmc h0 --remove");
    assert!(json_of(&cluster, "operator", "host show h0")["status"]["bmc"].is_null());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn guest_in_a_shared_directory_restarts_once_its_host_is_off() {
    if !require_program(EMULATOR) {
        return;
    }
    let mut site = Site::open(2, 1, "shared", None).await;
    let (fixture, failed) = (&site.scenario.fixture, site.scenario.guest.host);
    let status = site.wait_for_host(failed, |_| true).await;
    let server = status["host"]["systemUuid"].as_str().unwrap_or(OWN_SERVER);
    let bmc = Bmc::start(fixture.dir.path(), &[server]).await;
    let line = format!(
        "host set-bmc h{} --url {} --username admin --password-file {} --fingerprint {}",
        failed + 1,
        bmc.url,
        bmc.password_file,
        bmc.fingerprint
    );
    rempart(&fixture.cluster, 1, "operator", &line).expect("it is verified");
    scenario::rempart(fixture, &format!("set-failover {NAME} --priority normal"));

    // A host whose agent alone is gone keeps its power.
    site.scenario.fixture.hosts[failed].daemon.take().expect("it runs").kill();
    site.wait_for_host(failed, |status| status["reachable"] == false).await;
    site.assert_stays_unfenced(failed).await;
    let host = &mut site.scenario.fixture.hosts[failed];
    host.daemon = Some(host.agent.start().expect("it starts"));
    site.scenario.fixture.wait_until_connected().await;

    site.write_records(5);
    site.scenario.start_writing();
    let stopped = site.freeze();
    let (spare, uid) = (&site.scenario.fixture.hosts[1 - failed].agent, &site.scenario.guest.uid);
    until_some("the BMC to cut the power", WAIT_TIMEOUT, || async {
        let has_moved = spare.ledger("instance", uid).is_some();
        let is_off = bmc.is_off(server).await;
        assert!(is_off || !has_moved, "the guest moved while its host was on");
        is_off.then_some(()).ok_or_else(String::new)
    })
    .await;
    site.signal(failed, Signal::KILL);
    site.wait_for_restart(stopped).await;
    site.wait_for_host(failed, |status| status["failover"]["confirmedBy"] == "BMC").await;
    site.scenario.start_writing();
    assert!(site.scenario.stop_writing(), "the guest lost its connection");
}
