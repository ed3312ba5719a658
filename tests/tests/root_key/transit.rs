//! Stops, seals and hangs a real transit server under a cluster with a guest.

use rempart_tests::{Daemon, Lab, create_sku, free_port, instance, require_program, volume};
use rustix::process::Signal;
use serde_json::json;

use super::{Shell, restart_locked};

const START: &str = "exec vault server -config vault.hcl";
const UNSEAL: &str = "vault operator unseal $(jq -r '.unseal_keys_b64[0]' init.json)";
const CERTIFICATES: &str = "for name in server client; do
        openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=$name -addext subjectAltName=IP:127.0.0.1 \
            -keyout $name.key -out $name.pem
    done";
const CONFIGURE: &str = r#"vault secrets enable transit; vault write -f transit/keys/rempart
    echo 'path "transit/encrypt/rempart" { capabilities = ["update"] }' | tee policy | vault policy write rempart -
    vault auth enable approle; vault write auth/approle/role/rempart token_policies=rempart
    vault auth enable cert; vault write auth/cert/certs/rempart certificate=@client.pem token_policies=rempart
    printf '[transit]\naddress = "%s"\nkey = "rempart"\nca-certificate = "server.pem"\n' $VAULT_ADDR | tee role.toml >cert.toml
    printf 'client-certificate = "client.pem"\nclient-key = "client.key"\n' >>cert.toml
    printf 'role-id = "%s"\nsecret-id = "%s"\n' $(vault read -field role_id auth/approle/role/rempart/role-id) \
        $(vault write -f -field secret_id auth/approle/role/rempart/secret-id) >>role.toml"#;

/// Starts and unseals a new server, in which the scripts of `shell` are root.
pub(crate) async fn start(shell: &mut Shell, port: u16) -> Daemon {
    let address = format!("127.0.0.1:{port}");
    shell
        .environment
        .extend([("VAULT_ADDR", format!("https://{address}")), ("VAULT_CACERT", "server.pem".to_owned())]);
    let config = format!(
        "disable_mlock = true\ndisable_clustering = true\nstorage \"file\" {{ path = \"vault\" }}\n\
         listener \"tcp\" {{\naddress = \"{address}\"\ntls_cert_file = \"server.pem\"\ntls_key_file = \"server.key\"\n}}"
    );
    std::fs::write(shell.dir.join("vault.hcl"), config).unwrap();
    shell.run(CERTIFICATES);
    let vault = shell.spawn("vault", START);
    shell.wait_for("vault operator init -key-shares 1 -key-threshold 1 -format json >init.json").await;
    shell.run(&format!("{UNSEAL}; jq -r .root_token init.json >.vault-token"));
    vault
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Vault: make soak PART=root-key"]
async fn cloud_survives_outages_of_its_transit_server() {
    if !require_program("vault") {
        return;
    }
    let mut lab = Lab::open(3).await;
    let mut shell = Shell::of(&lab.cluster);
    let vault = start(&mut shell, free_port().unwrap()).await;
    shell.run(&format!("{CONFIGURE}\nrempart cluster recovery-kit --to kit"));

    // A service that only encrypts, or that is not trusted, never gets to hold the key.
    shell.refuses("key 1 wrap --kit kit --key-service role.toml", "permission denied");
    shell.run("sed p policy | sed 2s/encrypt/decrypt/ | vault policy write rempart -; sed /ca-cert/d role.toml >untrusted.toml");
    shell.refuses("key 1 wrap --kit kit --key-service untrusted.toml", "certificate");
    shell.run("for n in 1 2; do key $n wrap --kit kit --key-service role.toml; done; key 3 wrap --kit kit --key-service cert.toml");

    // A joining controller inherits the service, and each controller follows a rotation of its key.
    let token = lab.cluster.layout.join_token(&["--controller", "4"]).unwrap();
    shell.run(&format!("rempart-controller join --dir k4 --token {token}"));
    shell.run("test ! -e k4/root.key; key 4 status; vault write -f transit/keys/rempart/rotate; touch k?/root.wrapped");
    shell
        .wait_for("for n in 1 2 3; do jq -r .content k$n/root.wrapped | base64 -d | grep -q vault:v2:; done")
        .await;
    shell.run("vault write transit/keys/rempart/config min_decryption_version=2; key 3 status");
    shell.wait_for("[ $(vault list -format json auth/token/accessors | jq length) = 1 ]").await;

    // An encrypted guest is created and boots while the server hangs.
    vault.signal(Signal::STOP);
    shell.run("touch k1/root.wrapped");
    create_sku(&lab.operator, "safe", &[("encryption", "luks")]).await;
    let spec = json!({ "sizeGB": 1, "skuRef": "skus/safe", "sourceImageRef": "tenants/public/images/tiny" });
    lab.alice.put(&volume("boot"), &json!({ "spec": spec })).await.unwrap();
    let body = lab.instance_body("vm", json!({ "bootVolume": { "deviceRef": "block-storages/boot" } }));
    lab.alice.put(&instance("vm"), &body).await.unwrap();
    lab.wait_until_active(&instance("vm")).await;
    let uid = lab.domains().pop_first().unwrap();
    lab.alice.act(&instance("vm"), "start").await.unwrap();
    lab.wait_for_console(&uid, "tiny: ready").await;
    shell.wait_for("rempart status | grep 'timed out'").await;
    vault.kill();

    // All controllers restart while the server is down, as they would if it were a guest of theirs.
    for id in 1..=3 {
        restart_locked(&mut lab.cluster, id, "Connection refused").await;
    }
    shell.run("key 1 unlock --kit kit; key 2 unlock --kit kit");
    lab.cluster.ready(1).await.unwrap();
    lab.wait_for_status(&instance("vm"), "to be on", |status| status["powerState"] == "on").await;

    // The third controller starts by itself once the server is unsealed.
    let _vault = shell.spawn("vault", START);
    shell.wait_for("key 3 status 2>&1 | grep 'Vault is sealed'").await;
    shell.run(UNSEAL);
    lab.cluster.ready(3).await.unwrap();
    shell.wait_for("rempart cluster status -o json | jq -e '[.. | .rootKey? | objects | .failure] == [null, null, null]'").await;
}
