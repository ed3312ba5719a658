//! Imports that boot no guest: large and tangled exports, and encrypted volumes.

use std::path::Path;

use super::export::{fails, plaintext_files, succeeds};
use super::*;

/// Above the number of writes in a dry run, and of YAML documents that the parser accepts by default.
const MANY: usize = 1100;

async fn put(lab: &Lab, kind: Kind, name: &str, spec: Value) {
    lab.alice.put(&Urn::in_workspace(kind, "acme", "w", name), &json!({ "spec": spec })).await.expect(name);
}

fn json_of(lab: &Lab, home: &Path, resource: &str) -> Value {
    serde_json::from_str(&succeeds(lab, home, &format!("get {resource} -o json"))).expect("JSON")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn exports_with_cycles_encryption_and_many_resources_import() {
    let lab = Lab::open(1).await;
    let home = tempfile::tempdir().expect("a home");
    let home = home.path();
    let allow = |peers: &[&str]| {
        let rule = |peer| json!({ "direction": "ingress", "sourceRef": [format!("security-groups/{peer}")] });
        json!({ "rules": peers.iter().map(rule).collect::<Vec<_>>() })
    };
    for (name, peers) in [("gone", &[][..]), ("a", &[]), ("b", &["a"]), ("a", &["b", "gone"])] {
        put(&lab, Kind::SecurityGroup, name, allow(peers)).await;
    }
    succeeds(&lab, home, "delete security-group gone -w w --yes");
    succeeds(&lab, home, "create network default -w w");
    for name in ["z", "y"] {
        let spec = json!({ "subnetRef": "networks/default/subnets/default", "addresses": ["0.0.0.0"] });
        put(&lab, Kind::Nic, name, spec).await;
    }
    // Dual-stack, and not in the order of their names: the imported network gets another IPv6 prefix.
    for name in ["web", "db"] {
        let spec = json!({ "subnetRef": "networks/default/subnets/default", "addresses": ["0.0.0.0", "::"] });
        put(&lab, Kind::Nic, name, spec).await;
    }
    put(&lab, Kind::Nic, "zz", json!({ "subnetRef": "networks/default/subnets/default" })).await;
    succeeds(
        &lab,
        home,
        "lb create front --port 80:8080 --member web --member zz --member-label app=web -w w",
    );
    let own = rcgen::generate_simple_self_signed(["own.example".to_owned()]).expect("a certificate");
    put(
        &lab,
        Kind::Certificate,
        "own",
        json!({ "certificate": own.cert.pem(), "privateKey": own.signing_key.serialize_pem() }),
    )
    .await;
    succeeds(
        &lab,
        home,
        "lb update front --port 80:8080/http --port 443/https --certificate own --domain a.example -w w",
    );
    succeeds(&lab, home, "nic delete zz -w w --yes");
    create_sku(&lab.operator, "zz-safe", &[("encryption", "luks")]).await;
    put(&lab, Kind::BlockStorage, "data", json!({ "sizeGB": 1, "skuRef": "skus/zz-safe" })).await;
    let disk = content("confidential");
    let (digest, reader) = (sha256_of(&disk), (std::io::Cursor::new(disk.clone()), disk.len() as u64));
    let query = [("format", "raw"), ("sha256", digest.as_str())];
    lab.alice.upload(&volume("data"), "content", &query, reader, drop).await.expect("an upload");

    succeeds(&lab, home, "export out -w w");
    // The SKU of that name no longer encrypts, so the volume needs another one.
    create_sku(&lab.operator, "zz-safe", &[("encryption", "none")]).await;
    fails(&lab, home, "import out -w back", "no storage SKU here supports encryption");
    create_sku(&lab.operator, "zz-safer", &[("encryption", "luks")]).await;
    let manifest = std::fs::read_to_string(home.join("out/manifest.json")).expect("a manifest");
    let with_key = manifest.replacen('{', "{\"underWorkspaceKeys\": [\"w/data\"],", 1);
    std::fs::write(home.join("out/manifest.json"), with_key).expect("written");
    fails(&lab, home, "import out -w back", "would get the operator's key");
    assert!(
        succeeds(&lab, home, "import out -w back --accept-operator-key")
            .contains("\"gone\" in acme/back does not exist")
    );
    let [before, after] =
        ["w", "back"].map(|workspace| json_of(&lab, home, &format!("lb front -w {workspace}")));
    assert_eq!(after["status"]["addresses"][0], before["status"]["addresses"][0]);
    let target = &after["spec"]["frontends"][0]["target"];
    assert_eq!(
        (&target["members"], &target["memberLabels"]),
        (&json!([{ "resource": "nics/web" }]), &json!({ "app": "web" }))
    );
    let certificates = json!([{ "resource": "certificates/own" }, { "resource": "certificates/front" }]);
    assert_eq!(after["spec"]["frontends"][1]["http"]["certificateRefs"], certificates);
    let specs = ["front", "own"]
        .map(|name| json_of(&lab, home, &format!("certificate {name} -w back"))["spec"].take());
    assert_eq!(specs, [json!({ "domains": ["a.example"] }), json!({})]);
    assert!(succeeds(&lab, home, "lb delete front -w back --dry-run").contains("front-lb"));
    let rules = &json_of(&lab, home, "security-group a -w back")["spec"]["rules"];
    assert!(
        rules.as_array().is_some_and(|rules| rules.len() == 1)
            && rules.to_string().contains("security-groups/b"),
        "{rules}"
    );
    let [old, new] = ["w", "back"].map(|workspace| json_of(&lab, home, &format!("nic z -w {workspace}")));
    for field in ["/status/macAddress", "/status/addresses", "/spec/addresses"] {
        assert_eq!(old.pointer(field), new.pointer(field), "{field}");
    }
    let [old, new] = ["w", "back"].map(|workspace| json_of(&lab, home, &format!("nic web -w {workspace}")));
    assert_eq!(old["status"]["addresses"][0], new["status"]["addresses"][0]);
    assert_eq!(json_of(&lab, home, "volume data -w back")["status"]["encrypted"], true);
    assert!(plaintext_files(&lab, "confidential").is_empty());
    succeeds(&lab, home, "export again -w back");
    assert!(std::fs::read(home.join("again/back/disks/data.raw")).expect("its file") == disk);

    let mut writers = tokio::task::JoinSet::new();
    for first in 0..8 {
        let alice = lab.alice.clone();
        writers.spawn(async move {
            for number in (first..MANY).step_by(8) {
                let group = Urn::in_workspace(Kind::SecurityGroup, "acme", "w", &format!("g{number}"));
                alice.put(&group, &json!({ "spec": {} })).await.expect("a group");
            }
        });
    }
    writers.join_all().await;
    succeeds(&lab, home, "export out -w w");
    let quota = json!({ "spec": { "quota": { "resources": MANY - 10 } } });
    lab.alice.put(&Urn::in_tenant(Kind::WorkspaceQuota, "acme", "small"), &quota).await.expect("a quota");
    fails(&lab, home, "import out -w small", "the import needs");
    assert!(succeeds(&lab, home, "import out -w large --dry-run").matches("will be created").count() > MANY);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn import_reuses_no_wider_security_group() {
    let lab = Lab::open(1).await;
    let home = tempfile::tempdir().expect("a home");
    let home = home.path();
    succeeds(&lab, home, "security-group create app --allow tcp:22@192.0.2.0/24 -w w");
    succeeds(&lab, home, "create network back -w w");
    let nic =
        json!({ "subnetRef": "networks/back/subnets/back", "securityGroupRefs": ["security-groups/app"] });
    put(&lab, Kind::Nic, "eth", nic).await;
    for line in
        ["export out -w w", "workspace create other", "security-group create app --allow any -w other"]
    {
        succeeds(&lab, home, line);
    }
    fails(&lab, home, "import out -w other", "may allow more than the exported one");
    succeeds(&lab, home, "delete security-group app -w other --yes");
    succeeds(&lab, home, "security-group create app --allow tcp:22@192.0.2.0/24 -w other");
    succeeds(&lab, home, "import out -w other");
}
