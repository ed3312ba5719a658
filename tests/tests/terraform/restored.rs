//! A configuration keeps the data of an instance that was restored outside Terraform. Real hosts store the backup; no guest runs.

use rempart_tests::create_backup_target;

use crate::migration::scenario::rempart;
use crate::terraform::driver::{TerraformCli, has_terraform};
use crate::traffic::fixture::Fixture;

const CONFIGURATION: &str = r#"
data "rempart_image" "tiny" { name = "tiny" }
resource "rempart_block_storage" "root" {
  name             = "system"
  size_gb          = 1
  sku_ref          = "le500"
  source_image_ref = data.rempart_image.tiny.id
}
resource "rempart_instance" "app" {
  name        = "app"
  sku_ref     = "d2xs"
  zone        = "a"
  power_state = "off"
  extensions  = { "rempart.compute/failover" = "low" }
  boot_volume = { device_ref = rempart_block_storage.root.id }
}
"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn plan_keeps_the_volumes_of_a_restored_instance() {
    if !has_terraform() {
        return;
    }
    let fixture = Fixture::open_hosts(1, 1, |_, _| {}).await;
    let _backup_dir = create_backup_target(&fixture.operator, "main").await;
    let dir = tempfile::tempdir().expect("a directory");
    let cli = TerraformCli::for_cluster(&fixture.cluster, dir.path(), CONFIGURATION);
    cli.succeeds("apply -auto-approve");
    for line in ["backup create monday --instance app", "remove app --yes", "backup restore monday app"] {
        rempart(&fixture, &format!("{line} --timeout 120"));
    }
    fixture
        .wait_for_status(&rempart_tests::instance("app"), "to be restored", |status| {
            status["state"] == "active"
        })
        .await;
    cli.succeeds("apply -refresh-only -auto-approve");
    cli.succeeds("import rempart_block_storage.root system");
    cli.succeeds("import rempart_instance.app app");
    cli.assert_empty_plan();
    cli.edit("extensions ", "# extensions ");
    cli.edit("size_gb          = 1", "size_gb = 2");
    assert!(cli.succeeds("apply -auto-approve").contains("0 added, 1 changed, 0 destroyed"));
    cli.assert_empty_plan();

    cli.edit("# extensions ", "labels = { saved = \"yes\" } #");
    cli.succeeds("plan -out saved");
    cli.edit("labels ", "# labels ");
    rempart(&fixture, "backup restore monday app --in-place --keep-volumes --yes --timeout 120");
    cli.fails("apply saved", "was rebuilt or restored outside Terraform");
    cli.fails("plan", "was rebuilt or restored outside Terraform");
    cli.edit("\"system\"", "\"system-2\"");
    cli.succeeds("state rm rempart_block_storage.root");
    cli.succeeds("import rempart_block_storage.root system-2");
    cli.assert_empty_plan();

    rempart(&fixture, "rebuild app --yes --timeout 120");
    cli.fails("plan", "was rebuilt or restored outside Terraform");
}
