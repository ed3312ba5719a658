use super::*;
use crate::desired::wire::{MAX_SSH_KEY_CHARACTERS, MAX_SSH_KEYS, MAX_USER_DATA_BYTES};
use rempart_net::Mac;
use serde_json::{Value, json};
use std::io::Read;

const HOSTILE: [&str; 12] = [
    "",
    "plain",
    "a\nb: c\n",
    "\"}\n, \"instance-id\": \"stolen\"",
    "'quotes' \"and\" \\ backslashes \\u0041",
    "---\n- &anchor !!python/object:os.system x",
    "nul\0inside",
    "\u{202e}bidi\u{2066}",
    "next\u{85}line\u{2028}separator\u{2029}",
    "\u{7f}\u{9f}\u{feff}\u{fffe}",
    "\u{1f980} emoji and ünïcode",
    "#cloud-config\nruncmd: [reboot]",
];

fn files(bytes: &mut [u8]) -> Vec<(String, Vec<u8>)> {
    let volume = FileSystem::new(Cursor::new(&mut bytes[..FILE_SYSTEM_BYTES]), FsOptions::new()).unwrap();
    assert_eq!(volume.volume_label(), "cidata");
    assert_eq!(volume.read_volume_label_from_root_dir().unwrap().as_deref(), Some("cidata"));
    let root = volume.root_dir();
    root.iter()
        .map(|entry| {
            let entry = entry.unwrap();
            let mut content = Vec::new();
            entry.to_file().read_to_end(&mut content).unwrap();
            (entry.file_name(), content)
        })
        .collect()
}

/// Builds a seed, reads it back, and expects exactly the intended trees and bytes.
fn check(seed: &Seed) {
    let mut bytes = image(seed).unwrap();
    assert_eq!(bytes, image(seed).unwrap(), "equal seeds are equal bytes");
    let files = files(&mut bytes);
    let names: Vec<&str> = files.iter().map(|(name, _)| name.as_str()).collect();
    assert_eq!(names, ["meta-data", "user-data", "vendor-data"]);
    assert!(files[0].1.iter().all(|byte| *byte != b'\n'), "YAML sees one line");
    assert_eq!(
        serde_json::from_slice::<Value>(&files[0].1).unwrap(),
        json!({"instance-id": seed.instance_id, "local-hostname": hostname(&seed.hostname), "public-keys": seed.ssh_keys})
    );
    assert_eq!(files[1].1, seed.user_data.as_bytes());
    let vendor = files[2].1.strip_prefix(b"#cloud-config\n").unwrap();
    assert_eq!(
        serde_json::from_slice::<Value>(vendor).unwrap(),
        json!({"ssh_authorized_keys": seed.ssh_keys})
    );
}

#[test]
fn hostile_string_cannot_inject_keys() {
    // Line feeds, quotes, other documents, YAML tags, terminal escapes.
    for hostile in HOSTILE {
        check(&Seed {
            instance_id: hostile.into(),
            hostname: hostile.into(),
            ssh_keys: vec![hostile.into(), "ssh-ed25519 AAAA me".into()],
            user_data: hostile.into(),
            nics: Vec::new(),
            admin_password: None,
            sealed: None,
            ignition: false,
        });
    }
}

#[test]
fn largest_seed_fits_with_any_escaping() {
    check(&Seed {
        instance_id: "\u{fffe}".repeat(85),
        hostname: "\0".repeat(255),
        ssh_keys: vec!["\u{fffe}".repeat(MAX_SSH_KEY_CHARACTERS); MAX_SSH_KEYS],
        user_data: "u".repeat(MAX_USER_DATA_BYTES),
        nics: Vec::new(),
        admin_password: None,
        sealed: None,
        ignition: false,
    });
}

#[test]
fn network_config_matches_macs_and_address_families() {
    let nic = |last, ipv6| SeedNic { mac: Mac([2, 0, 0, 0, 0, last]), ipv4: true, ipv6, fixed: None };
    let seed = Seed { nics: vec![nic(1, true), nic(2, false)], ..Seed::default() };
    let files = files(&mut image(&seed).unwrap());
    let (name, content) = files.last().unwrap();
    assert_eq!(name, "network-config");
    let ethernet = |mac: &str, dhcp6: bool, metric: u32| {
        let overrides = json!({"route-metric": metric, "use-domains": true});
        json!({
            "match": {"macaddress": mac}, "dhcp4": true, "dhcp6": dhcp6, "dhcp4-overrides": overrides, "dhcp6-overrides": overrides
        })
    };
    let nics = json!({"nic0": ethernet("02:00:00:00:00:01", true, 100), "nic1": ethernet("02:00:00:00:00:02", false, 200)});
    assert_eq!(serde_json::from_slice::<Value>(content).unwrap(), json!({"version": 2, "ethernets": nics}));
    assert_ne!(fingerprint(&seed), fingerprint(&Seed { nics: vec![nic(1, true)], ..Seed::default() }));
}

#[test]
fn python_parses_the_same_yaml() {
    let hostile: Vec<String> = HOSTILE.iter().map(ToString::to_string).collect();
    let meta_data =
        MetaData { instance_id: "i", local_hostname: HOSTILE[3].to_owned(), public_keys: &hostile };
    let script = "import sys, json, yaml\n\
                  text = sys.stdin.buffer.read()\n\
                  sys.exit(yaml.safe_load(text) != json.loads(text))";
    // Debian's interpreter, for which scripts/setup installs the module.
    let mut python = std::process::Command::new("/usr/bin/python3")
        .args(["-c", script])
        .stdin(std::process::Stdio::piped())
        .spawn()
        .unwrap();
    python.stdin.take().unwrap().write_all(&super::json(&meta_data).unwrap()).unwrap();
    assert!(python.wait().unwrap().success());
}

#[test]
fn seed_file_records_its_fingerprint() {
    use std::os::unix::fs::PermissionsExt;
    let temp = tempfile::tempdir().unwrap();
    let path = temp.path().join("seed.img");
    assert_eq!(read_fingerprint(&path), None);
    let seed = Seed { ssh_keys: vec!["ab".into(), "c".into()], ..Seed::default() };
    write(&path, &seed).unwrap();
    assert_eq!(read_fingerprint(&path), Some(fingerprint(&seed)));
    assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    let moved = Seed { ssh_keys: vec!["a".into(), "bc".into()], ..Seed::default() };
    assert_ne!(fingerprint(&seed), fingerprint(&moved), "fields do not run into each other");
}

#[test]
fn debug_output_omits_tenant_data() {
    let seed = Seed { user_data: "password: hunter2".into(), ..Seed::default() };
    assert!(!format!("{seed:?}").contains("hunter2"));
}

#[test]
fn instance_id_change_is_distinguished_from_other_changes() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("seed.img");
    let seed = |instance_id: &str, user_data: &str| Seed {
        instance_id: instance_id.into(),
        hostname: "web".into(),
        user_data: user_data.into(),
        ssh_keys: Vec::new(),
        nics: Vec::new(),
        admin_password: None,
        sealed: None,
        ignition: false,
    };
    assert!(!has_other_instance_id(&path, &seed("a", "")), "there is none yet");
    write(&path, &seed("a-1", "")).unwrap();
    assert!(!has_other_instance_id(&path, &seed("a-1", "#cloud-config")));
    for other in ["a", "a-2", "a-10"] {
        assert!(has_other_instance_id(&path, &seed(other, "")), "{other}");
    }
}

#[test]
fn config_drive_has_the_password_and_keeps_text_as_text() {
    let directory = tempfile::tempdir().unwrap();
    let (path, text) = (directory.path().join("seed.img"), HOSTILE.concat());
    let rescue = Seed {
        instance_id: "i-1".into(),
        hostname: "win".into(),
        ssh_keys: vec![text.clone()],
        ..Seed::default()
    };
    let seed = Seed {
        user_data: "\u{feff}#ps1\r\n".into(),
        admin_password: Some("secret".into()),
        ..rescue.clone()
    };
    write(&path, &seed).unwrap();
    let read = |name| read_config_drive(directory.path(), name);
    assert_eq!(
        serde_json::from_slice::<Value>(&read("meta_data.json")).unwrap(),
        json!({"uuid": "i-1", "hostname": "win", "public_keys": {"0": text}, "admin_pass": "secret"})
    );
    assert_eq!(read("user_data"), b"#ps1\r\n");
    assert_eq!(read_fingerprint(&path), Some(fingerprint(&seed)));
    assert!(!has_other_instance_id(&path, &rescue) && has_other_instance_id(&path, &Seed::default()));
}

#[test]
fn ignition_gets_the_user_data_or_else_the_ssh_keys() {
    let keys = json!({"ignition": {"version": "3.0.0"}, "passwd": {"users": [{"name": "core", "sshAuthorizedKeys": ["a\"b"]}]}});
    for (user_data, expected) in [("", keys), ("\u{feff}{}", json!({})), ("e30=", json!({}))] {
        let directory = tempfile::tempdir().unwrap();
        let seed = Seed {
            ssh_keys: vec!["a\"b".into(); 2],
            user_data: user_data.into(),
            ignition: true,
            ..Seed::default()
        };
        write(&directory.path().join("seed.img"), &seed).unwrap();
        let config = read_config_drive(directory.path(), "user_data");
        assert_eq!(serde_json::from_slice::<Value>(&config).unwrap(), expected);
        assert_ne!(fingerprint(&seed), fingerprint(&Seed { ignition: false, ..seed }));
    }
}

/// Returns a file of the config drive `seed.img` in `directory`.
fn read_config_drive(directory: &Path, name: &str) -> Vec<u8> {
    let mut extract = std::process::Command::new("osirrox");
    extract.args(["-indev", "seed.img", "-extract", &format!("/openstack/latest/{name}"), name]);
    crate::disk::scratch::run(extract.current_dir(directory)).unwrap();
    std::fs::read(directory.join(name)).unwrap()
}

#[test]
fn static_addresses_are_in_both_formats() {
    let fixed = crate::desired::StaticAddresses {
        addresses: [("192.0.2.7", 24), ("192.0.2.8", 24), ("2001:db8::7", 64)]
            .map(|(own, length)| (own.parse().unwrap(), length))
            .into(),
        gateways: ["192.0.2.1", "2001:db8::1"].map(|own| own.parse().unwrap()).into(),
        resolvers: vec!["192.0.2.53".parse().unwrap()],
    };
    let nic = |last, fixed| SeedNic { mac: Mac([2, 0, 0, 0, 0, last]), ipv4: true, ipv6: false, fixed };
    let nics = [nic(1, None), nic(2, Some(fixed))];
    let expected = serde_json::json!({
        "match": {"macaddress": "02:00:00:00:00:02"}, "addresses": ["192.0.2.7/24", "192.0.2.8/24", "2001:db8::7/64"], "accept-ra": false,
        "routes": [{"to": "::/1", "via": "2001:db8::1"}, {"to": "8000::/1", "via": "2001:db8::1"}], "nameservers": {"addresses": ["192.0.2.53"]},
    });
    assert_eq!(serde_json::json!(network::NetworkConfig::from_nics(&nics))["ethernets"]["nic1"], expected);

    assert_eq!(network::network_data(&nics[..1]), None);
    let data = network::network_data(&nics).unwrap();
    let summary = |own: &serde_json::Value| {
        format!("{} {} {} {}", own["link"], own["type"], own["netmask"], own["routes"][0]["gateway"])
    };
    let expected = [
        r#""nic0" "ipv4_dhcp" null null"#,
        r#""nic1" "ipv4" "255.255.255.0" null"#,
        r#""nic1" "ipv4" "255.255.255.0" null"#,
        r#""nic1" "ipv6" "ffff:ffff:ffff:ffff::" "2001:db8::1""#,
    ];
    assert_eq!(Vec::from_iter(data["networks"].as_array().unwrap().iter().map(summary)), expected);
}
