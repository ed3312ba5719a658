//! One name in several plans: a resource that is replaced, tainted, renamed, or copied by mistake.

use serde_json::json;

use crate::terraform::client::{fixture, object};
use crate::terraform::crashes::configuration;
use crate::terraform::driver::{TerraformCli, has_terraform};
use crate::terraform::samples::SSH_KEY;

const VOLUME: &str = "rempart_block_storage";
const INSTANCE: &str = "rempart_instance";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_is_refused_and_a_renamed_block_replaces_no_other_in_any_order() {
    let fixture = fixture().await;
    let mut provider = fixture.provider().await;
    let disk = object(json!({ "name": "disk", "size_gb": 1, "sku_ref": "skus/LE500" }));
    let volume = provider.create(VOLUME, &disk).await;
    // There is no host that it could run on.
    let web = object(json!({
        "name": "web", "sku_ref": "skus/DXS", "zone": "a", "boot_volume": { "device_ref": "disk" }, "timeouts": { "create": "1s" },
    }));
    let (planned, _) = provider.plan(INSTANCE, None, &web).await.expect("a plan");
    let instance = provider.apply(INSTANCE, None, Some(planned)).await.0.expect("it exists");

    for [first, second] in [[Some(&volume), None], [None, Some(&volume)]] {
        let mut provider = fixture.provider().await;
        provider.plan(VOLUME, first, &disk).await.expect("a plan");
        let diagnostics = provider.plan(VOLUME, second, &disk).await.expect_err("a copy");
        assert!(diagnostics[0].summary.contains("twice"), "{diagnostics:?}");
    }

    // The old block is read and deleted, the new one planned, and the instance after that.
    for (order, replaced, refused) in [
        ("read delete new instance", false, false),
        ("read new delete instance", false, false),
        ("new read instance delete", false, false),
        ("read new instance delete", true, true),
        // Tainted.
        ("read new instance", true, false),
    ] {
        let mut provider = fixture.provider().await;
        let (mut replacing, mut diagnostics) = (Vec::new(), Vec::new());
        for step in order.split(' ') {
            match step {
                "read" => drop(provider.read(VOLUME, &volume).await),
                "delete" => diagnostics = provider.plan_to_delete(VOLUME, &volume).await,
                "new" => drop(provider.plan(VOLUME, None, &disk).await.expect("a plan")),
                _ => replacing = provider.plan(INSTANCE, Some(&instance), &web).await.expect("a plan").1,
            }
        }
        assert_eq!(
            (!replacing.is_empty(), !diagnostics.is_empty()),
            (replaced, refused),
            "{order}: {diagnostics:?}"
        );
    }
}

const WEB: &str = r#"
resource "rempart_instance" "web" {
  workspace   = rempart_workspace.all.name
  name        = "web"
  sku_ref     = "skus/DXS"
  zone        = "a"
  boot_volume = { device_ref = rempart_block_storage.all[0].id }

  ssh_key_names       = [rempart_ssh_key.alice.name]
  deletion_protection = true
}
resource "rempart_ssh_key" "alice" {
  name       = "alice"
  public_key = "SSH_KEY\n"
}
data "rempart_ssh_key" "alice" {
  name       = "alice"
  depends_on = [rempart_ssh_key.alice]
}
output "fingerprint" { value = data.rempart_ssh_key.alice.fingerprint }
# more
"#;

const COPY: &str = r#"
resource "rempart_internet_gateway" "copy" {
  workspace = rempart_workspace.all.name
  name      = "all"
}
"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replacement_respects_protection_and_is_distinguished_from_a_duplicate() {
    if !has_terraform() {
        return;
    }
    let fixture = fixture().await;
    let _host = fixture.simulated_host().await;
    let dir = tempfile::tempdir().expect("a directory");
    let (server, token) =
        (fixture.cluster.layout.url(1), fixture.cluster.layout.token("alice").expect("a token"));
    let environment =
        [("REMPART_SERVER", server.as_str()), ("REMPART_TOKEN", &token), ("REMPART_TENANT", "acme")];
    let text = configuration(1) + &WEB.replace("SSH_KEY", SSH_KEY);
    let cli = TerraformCli::with_configuration(dir.path(), &text, &environment);
    cli.succeeds("init");
    let applied = cli.succeeds("apply -auto-approve");
    assert!(applied.contains("fingerprint = \"SHA256:") && !applied.contains("does not exist"), "{applied}");

    for line in
        ["plan -destroy", "plan -replace=rempart_instance.web", "plan -replace=rempart_block_storage.all[0]"]
    {
        cli.fails(line, "it has deletion protection");
    }
    cli.edit("deletion_protection = true", "deletion_protection = false");
    let unprotected = cli.succeeds("apply -auto-approve");
    assert!(unprotected.contains("0 added, 1 changed, 0 destroyed"), "{unprotected}");

    let plan = cli.succeeds("plan -replace=rempart_internet_gateway.all");
    assert!(plan.contains("Replacing internet gateway"), "{plan}");

    cli.succeeds("taint rempart_block_storage.all[0]");
    let replaced = cli.succeeds("apply -auto-approve");
    assert!(replaced.contains("2 added, 0 changed, 2 destroyed"), "{replaced}");

    cli.edit("# more", COPY);
    let refused = cli.run("plan");
    assert!(refused.code == Some(1) && refused.text.contains("twice"), "{}", refused.text);
    cli.edit(COPY, "");
    cli.succeeds("destroy -auto-approve");
}
