//! Lists and imports the guests of a simulated vCenter and ESXi server. `tests/vcsim/main.go` describes their inventory and their faults.

use std::path::Path;
use std::process::Command;

use rempart_tests::{Daemon, built_image, tenant_command};

use super::foreign::shell;
use super::*;

/// The calls of an import. None changes a guest.
const CALLS: [&str; 10] = [
    "ContinueRetrievePropertiesEx",
    "CreateContainerView",
    "ExportVm",
    "HttpNfcLeaseAbort",
    "HttpNfcLeaseComplete",
    "HttpNfcLeaseProgress",
    "Login",
    "Logout",
    "RetrievePropertiesEx",
    "RetrieveServiceContent",
];
const PASSWORD: &str = "p<a>ss & \"word\"";

struct Simulator<'a> {
    lab: &'a Lab,
    home: &'a Path,
    daemon: Daemon,
    /// The address, and the thumbprint of the certificate.
    words: Vec<String>,
}

impl<'a> Simulator<'a> {
    async fn start(lab: &'a Lab, home: &'a Path, product: &str) -> Simulator<'a> {
        let mut command = Command::new("rempart-vcsim");
        command.args([product, PASSWORD]).current_dir(home).env("TMPDIR", home);
        let daemon = Daemon::spawn("vcsim", command, &home.join(product))
            .expect("scripts/test-tools vcsim has built it");
        let words = until_some("the simulator", WAIT_TIMEOUT, || async {
            let log = daemon.log();
            let line = log.lines().find_map(|line| line.strip_prefix("ready "));
            line.map(|line| line.split(' ').map(str::to_owned).collect()).ok_or(log.clone())
        });
        let words = words.await;
        Simulator { lab, home, daemon, words }
    }

    /// Runs an import with exactly these options, and returns whether it succeeds, with all its output.
    fn run(&self, password: &str, options: &[&str]) -> (bool, String) {
        let line = format!("import vsphere://ada@vsphere.local@{} -w w", self.words[0]);
        let mut command = tenant_command(&self.lab.cluster, self.home, &line);
        let output = command.args(options).env("VSPHERE_PASSWORD", password).output().expect("it runs");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(!text.contains(password), "{text}");
        (output.status.success(), text)
    }

    #[track_caller]
    fn expect(&self, options: &[&str], succeeds: bool, expected: &[&str]) -> String {
        let (is_success, text) = self.run(PASSWORD, &[options, &["--thumbprint", &self.words[1]]].concat());
        assert!(
            is_success == succeeds && expected.iter().all(|part| text.contains(part)),
            "{options:?}: {text}"
        );
        text
    }

    fn check_calls(&self) {
        let log = self.daemon.log();
        let count = |call: &str| log.lines().filter(|line| line.strip_prefix("call ") == Some(call)).count();
        assert_eq!(CALLS.map(count).iter().sum::<usize>(), log.matches("call ").count(), "{log}");
        assert_eq!(count("ExportVm"), count("HttpNfcLeaseComplete") + count("HttpNfcLeaseAbort"), "{log}");
        assert!(count("Logout") > 0 && log.contains("resumed at"), "{log}");
    }
}

/// Writes the disks that the simulator serves, and returns their checksums.
fn write_disks(home: &Path) -> [String; 2] {
    let image = built_image("signed").expect("an image with drivers for SATA and e1000e");
    shell(
        home,
        &format!(
            "qemu-img convert -O raw {} web.raw; yes merged | head -c 4M >db.raw; truncate -s 1G db.raw
             qemu-img convert -f raw -O vmdk -o subformat=streamOptimized db.raw db.vmdk",
            image.display()
        ),
    );
    let web = std::fs::read(home.join("web.raw")).expect("it exists");
    [super::streaming::checksum_of(&web), super::streaming::checksum_of(&content("merged"))]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Go: make soak PART=vsphere"]
async fn stopped_guests_of_a_vcenter_are_imported_in_bulk() {
    let (lab, dir) = (Lab::open(1).await, tempfile::tempdir().expect("a home"));
    let (home, [web, db]) = (dir.path(), write_disks(dir.path()));
    let server = Simulator::start(&lab, home, "vcenter").await;
    assert!(server.run(PASSWORD, &[]).1.contains(&format!("add --thumbprint {}", server.words[1])));
    assert!(
        server.run(PASSWORD, &["--thumbprint", &"0".repeat(64)]).1.contains("does not match --thumbprint")
    );
    assert!(!server.daemon.log().contains("call "), "an untrusted server gets no request");
    assert!(server.run("guess", &["--thumbprint", &server.words[1]]).1.contains("the password is wrong"));

    let list = server.expect(
        &[],
        true,
        &["192.0.2.7", "it is running", "it is a physical device", "\"Back/End\" needs --map-network"],
    );
    assert!(list.lines().count() > 60, "every page is listed: {list}");
    server.expect(&["--guest", "busy", "--network", "default"], false, &["it is running"]);
    server.expect(&["--guest", "Web 50%"], false, &["needs --map-network"]);
    server.expect(&["--all"], false, &["no guest can be imported"]);

    super::export::succeeds(&lab, home, "create network back -w w");
    let all = ["--all", "--map-network", "Back/End=back", "--map-network", "VM Network=default"];
    server.expect(
        &[&all[..], &["--dry-run"]].concat(),
        true,
        &["\"raw\" is skipped", "the MAC address 00:50:56:00:00:01"],
    );
    // The first export breaks off. The other guest is imported all the same.
    server.expect(&all, false, &["cannot read [", "it is truncated", &web]);
    server.expect(&["-o", "json"], true, &["\"importing\"", "\"imported\""]);
    super::export::succeeds(&lab, home, "create security-group mail -w w");
    for (option, value, refusal) in [
        ("--sku", "seca.dxs", "began with another SKU"),
        ("--hardware-profile", "ignition", "began with another hardware profile"),
        ("--security-group", "mail", "MAC address or security group"),
    ] {
        server.expect(&[&all[..], &[option, value, "--dry-run"]].concat(), false, &[refusal]);
    }
    // The guest that is already imported needs no mapping any more.
    server.expect(
        &["--all", "--map-network", "VM Network=default"],
        true,
        &["has already been imported", &db],
    );
    server.expect(&all, true, &["\"db\" has already been imported"]);
    server.expect(
        &["--guest", "raw", "--omit", "scsi0:1", "--network", "default", "--dry-run"],
        true,
        &["scsi0:1, which you have omitted"],
    );
    server.check_calls();

    super::export::succeeds(&lab, home, "start web-50 -w w --timeout 120");
    let uid = booted(&lab, "web-50", 1).await;
    Shell::open(&lab, &uid).run(&volume_uid(&lab, "web-50-boot").await, "echo on $d", "on /dev/sda").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Go: make soak PART=vsphere"]
async fn guests_of_a_single_esxi_host_are_imported() {
    let (lab, dir) = (Lab::open(1).await, tempfile::tempdir().expect("a home"));
    let [web, db] = write_disks(dir.path());
    let server = Simulator::start(&lab, dir.path(), "esxi").await;
    rehearse(&server).await;
    let both = ["--guest", "web-50", "--guest", "DB", "--network", "default"];
    server.expect(&both, false, &["it is truncated", &web]);
    server.expect(&both, true, &[&db]);
    server.check_calls();
}

/// Plans imports into the networks of the guide.
async fn rehearse(server: &Simulator<'_>) {
    let (lab, home) = (server.lab, server.home);
    let guide = include_str!("../../../docs/using/move-from-vmware.md");
    let document = |command: &str| {
        let (_, rest) = guide.split_once(&format!("{command} -f - <<'END'\n")).expect("the command");
        rest.split_once("\nEND\n").expect("its end").0
    };
    std::fs::write(home.join("isolated.yaml"), document("apply -w rehearsal")).expect("written");
    super::export::succeeds(lab, home, "apply -w w -f isolated.yaml");
    server.expect(
        &["--guest", "db", "--network", "isolated", "--address", "192.168.20.10", "--dry-run"],
        true,
        &["at 192.168.20.10"],
    );

    let offer = |grant: Value| async move {
        let spec = json!({ "interface": "br0", "cidr": { "ipv4": "192.168.20.0/24" }, "grants": [grant] });
        lab.operator
            .put(&Urn::global(Kind::ProviderNetwork, "office"), &json!({ "spec": spec }))
            .await
            .expect("accepted");
    };
    offer(json!({ "tenant": "acme", "addresses": ["192.168.20.10"] })).await;
    super::export::succeeds(lab, home, "create network office --provider-network office -w w");
    server.expect(
        &["--network", "office"],
        true,
        &["needs --address ethernet0=ADDRESS", "customMacAddresses"],
    );
    server.expect(&["--guest", "db", "--network", "office", "--new-identity"], false, &["needs --address"]);
    offer(json!({ "tenant": "acme", "anyAddress": true, "customMacAddresses": true })).await;
    let plan = server.expect(
        &["--guest", "db", "--network", "office", "--dry-run"],
        true,
        &["match them by MAC address"],
    );
    assert!(!plan.contains("enable DHCP"), "{plan}");
}
