//! Follows `docs/operating/install.md`: runs each command in order, on the server that the page names.
//!
//! The servers are containers that boot Debian's systemd, so the packages' units run unmodified. Their root is a copy of this
//! machine's, which has the Debian packages that ours depend on; nothing is downloaded. They are therefore an offline site,
//! and upload their image instead of pulling it.

mod recovery;
mod servers;

use std::path::{Path, PathBuf};
use std::process::Command;

use rempart_tests::{Internet, binary, built_image};
use servers::{Server, Site};

const PAGE: &str = include_str!("../../../docs/operating/install.md");

/// Commands of the page, each with the number of its server.
fn commands() -> Vec<(usize, &'static str)> {
    let numbered = PAGE.lines().filter_map(|line| line.strip_prefix("server-")?.split_once("# "));
    numbered.map(|(server, command)| (server.parse().expect("a number"), command)).collect()
}

/// Returns the command that the page gives offline sites in place of `rempart image pull`.
fn offline_upload() -> &'static str {
    PAGE.lines().find(|line| line.starts_with("rempart image upload ")).expect("the page has an upload")
}

/// Builds packages from the same binaries that the other tests run.
pub(crate) fn packages(dir: &Path) -> Vec<PathBuf> {
    let programs = binary("rempart-controller").expect("it is built");
    for other in ["rempart-agent", "rempart"] {
        binary(other).expect("it is built");
    }
    let output = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../scripts/packages"))
        .arg(programs.parent().expect("a directory"))
        .arg(dir)
        .env("COMPRESSION", "none")
        .output()
        .expect("scripts/packages runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let paths = std::fs::read_dir(dir).expect("a directory").flatten().map(|entry| entry.path());
    paths.filter(|path| path.extension().is_some_and(|extension| extension == "deb")).collect()
}

#[test]
fn install_guide_has_at_most_ten_commands() {
    assert!((5..=10).contains(&commands().len()), "{:#?}", commands());
}

#[tokio::test]
#[ignore = "takes minutes: make soak PART=packages"]
async fn install_guide_works_on_three_fresh_servers() {
    let image = built_image("debian").expect("the image debian");
    let site = Site::new(3).await;
    let _internet = Internet::start(&site.dir().join("wire"), site.dir());
    let packages = packages(&site.dir().join("packages"));
    for server in &site.servers {
        for package in &packages {
            server.copy_in(package, package.file_name().expect("a name"));
        }
    }
    site.servers[0].copy_in(&image, "debian-13-generic-amd64.qcow2".as_ref());

    let mut token = String::new();
    for (number, command) in commands() {
        let command = if command == "rempart image pull debian-13" { offline_upload() } else { command };
        let input = match command {
            "rempart-controller join" => &token,
            "rempart ssh web-1" => "hostname; echo welcome\n",
            _ => "",
        };
        let text = site.servers[number - 1].run(command, input);
        match command {
            // The first token is for controllers.
            "rempart-controller setup" => {
                let found = text.lines().find(|line| line.starts_with("rempart-join-1."));
                found.expect("it prints a token").clone_into(&mut token);
            }
            "rempart ssh web-1" => assert!(text.contains("web-1\nwelcome"), "{text}"),
            _ => {}
        }
    }

    let first = &site.servers[0];
    let hosts = first.run("rempart hosts -o json", "");
    assert_eq!(hosts.matches("\"ready\"").count(), 3, "{hosts}");
    let cluster = first.run("rempart cluster status", "");
    assert_eq!(cluster.matches("voter").count(), 2, "{cluster}");
    // Setup is idempotent, apart from issuing new tokens.
    let again = first.run("rempart-controller setup", "");
    assert!(again.contains("rempart-join-1.") && !again.contains(&token), "{again}");

    // A stolen disk has no token, and no volume in clear text.
    first.run("! grep -r eyJ /root/.config/rempart && findmnt -T /run/rempart-controller | grep tmpfs", "");
    first.run("rempart list volumes -o json | grep '\"encrypted\": true'", "");

    // The containers share a kernel that may lack WireGuard. The hosts must then say so, and be able to opt out.
    let wait = |condition: &str| {
        first.run(
            &format!(
                "timeout 120 sh -c 'until rempart net policy | grep -Eq \"{condition}\"; do sleep 1; done'"
            ),
            "",
        );
    };
    if first.run("unshare --net ip link add test type wireguard || echo missing", "").contains("missing") {
        wait("server-3: The host cannot encrypt");
        first.run("rempart net policy --unencrypted-tunnels on", "");
        wait("not encrypted.$");
    }
    first.run("rempart host check", "");
    let policy = first.run("rempart net policy -o json", "");
    assert_eq!(policy.matches("\"host-uplink\"").count(), 3, "{policy}");
    let probes = "for server in 1 2 3; do for port in 7080 7445 8443; do timeout 3 bash -c \": >/dev/tcp/10.77.0.$server/$port\" && echo open $port; done; done\n";
    let ports = first.run("rempart ssh web-1 | grep ^open", probes);
    assert_eq!(ports, "open 8443\n".repeat(3));
    let fetch =
        "python3 -c 'from urllib.request import urlopen; print(urlopen(\"http://www.example/\").read())'\n";
    assert!(first.run("rempart ssh web-1", fetch).contains("hello 10.77.0."));
}

#[tokio::test]
#[ignore = "takes minutes: make soak PART=packages"]
async fn setup_supports_other_layouts_and_corrections() {
    let site = Site::new(3).await;
    let packages = packages(&site.dir().join("packages"));
    for server in &site.servers {
        for package in &packages {
            server.copy_in(package, package.file_name().expect("a name"));
        }
        server.run("apt install ./rempart*.deb", "");
    }
    let [first, second, alone] = &site.servers[..] else { panic!("there are three") };
    let why = first.run("! rempart-controller setup --address 10.77.0.9 2>&1", "");
    assert!(why.contains("10.77.0.9 is not an address of this server"), "{why}");

    // Use a public name that does not resolve yet, and forget the zone.
    let text = first.run("rempart-controller setup --public-name cloud.invalid --zones a,b --zone a", "");
    let token = text.lines().find(|line| line.starts_with("rempart-join-1.")).expect("it prints a token");
    second.run("! rempart-controller join", token);
    second.run("rempart-controller join --zone b", "");
    assert!(first.run("rempart hosts", "").contains("server-2"));

    // Use a self-signed certificate.
    let names = "-subj /CN=api -addext subjectAltName=IP:10.77.0.3";
    alone.run(
        &format!("openssl req -x509 -newkey rsa:2048 -nodes {names} -keyout key -out crt 2>/dev/null"),
        "",
    );
    alone.run("rempart-controller setup --certificate crt --key key && rempart get workspace default", "");
    check_decompression_under_the_unit(alone);
}

/// The decompressor confines itself with system calls that the unit's own sandbox must allow.
fn check_decompression_under_the_unit(server: &Server) {
    let script = r#"set -e
        echo 'tenant-download-networks = ["10.77.0.3/32"]' >>/etc/rempart/controller.toml
        systemctl restart rempart-controller
        mkdir /srv/mirror && qemu-img create -f qcow2 /srv/mirror/disk 1G && xz -9 /srv/mirror/disk
        systemd-run --service-type=forking busybox httpd -p 10.77.0.3:8000 -h /srv/mirror
        timeout 120 sh -c 'until rempart get workspace default; do sleep 1; done'
        rempart image pull http://10.77.0.3:8000/disk.xz --name disk --checksum "$(sha256sum </srv/mirror/disk.xz | cut -c-64)" -o json"#;
    let image = server.run(script, "");
    assert!(image.contains(r#""sizeMB": 1024"#), "{image}");
}
