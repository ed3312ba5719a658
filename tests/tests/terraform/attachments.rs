//! Attached resources are moved, removed and destroyed in one run of `terraform`.

use std::fs;

use rempart_api::client::{Client, Goal};
use rempart_api::{Kind, Urn};
use serde_json::{Value as Json, json};

use crate::terraform::client::{Fixture, fixture};
use crate::terraform::driver::{TerraformCli, has_terraform};

const SITE: &str = r#"
variable "addresses" { default = { blue = ["www"], green = ["api"] } }
variable "disks" { default = { blue = ["data", "logs"], green = [] } }
variable "group" { default = "old" }
resource "rempart_network" "site" {
  name    = "site"
  cidr    = { ipv4 = "0.0.0.0/16" }
  sku_ref = "n1k"
}
resource "rempart_internet_gateway" "out" {
  name = "out"
}
resource "rempart_route_table" "site" {
  network = rempart_network.site.name
  name    = "site"
  routes  = [{ destination_cidr_block = "0.0.0.0/0", target_ref = rempart_internet_gateway.out.id }]
}
resource "rempart_subnet" "site" {
  network         = rempart_network.site.name
  name            = "site"
  cidr            = { ipv4 = "0.0.0.0/24" }
  route_table_ref = rempart_route_table.site.id
  zone            = "a"
}
data "rempart_subnet" "site" {
  network = rempart_network.site.name
  name    = rempart_subnet.site.name
}
output "blocks" { value = "${data.rempart_subnet.site.cidr.ipv4} ${rempart_subnet.site.assigned_cidr.ipv4}" }
resource "rempart_security_group" "site" {
  name = var.group
}
resource "rempart_public_ip" "all" {
  for_each = toset(flatten(values(var.addresses)))
  name     = each.key
  version  = "IPv4"
}
resource "rempart_nic" "all" {
  for_each            = var.addresses
  name                = each.key
  subnet_ref          = rempart_subnet.site.id
  public_ip_refs      = [for name in each.value : rempart_public_ip.all[name].id]
  security_group_refs = [rempart_security_group.site.id]
}
resource "rempart_block_storage" "all" {
  for_each = toset(concat(keys(var.disks), flatten(values(var.disks))))
  name     = each.key
  size_gb  = 1
  sku_ref  = "le500"
}
resource "rempart_instance" "all" {
  for_each        = var.disks
  name            = each.key
  sku_ref         = "d2xs"
  zone            = "a"
  boot_volume     = { device_ref = rempart_block_storage.all[each.key].id }
  data_volumes    = [for name in each.value : { device_ref = rempart_block_storage.all[name].id }]
  primary_nic_ref = rempart_nic.all[each.key].id
  user_data       = "echo ${each.key}"
}
resource "rempart_image" "blank" {
  name             = "blank"
  source_file      = "disk.raw"
  cpu_architecture = "amd64"
}
"#;

fn urn(kind: Kind, name: &str) -> Urn {
    Urn::in_workspace(kind, "acme", "w", name)
}

async fn holder(client: &Client, kind: Kind, name: &str) -> String {
    let status = client.get(&urn(kind, name)).await.expect("it exists").status.expect("a status");
    let holder = status["attachedTo"]["resource"].as_str().unwrap_or_default();
    holder.rsplit('/').next().unwrap_or_default().to_owned()
}

/// Changes one field of a spec, as a colleague would outside Terraform.
async fn drift(client: &Client, urn: &Urn, field: &str, value: Json) {
    let mut spec = client.get(urn).await.expect("it exists").spec;
    spec[field] = value;
    client.put(urn, &json!({ "spec": spec })).await.expect("changed");
}

async fn apply_site(fixture: &Fixture, dir: &std::path::Path) -> TerraformCli {
    let pool = json!({ "spec": { "blocks": ["203.0.113.0/28"] } });
    fixture.operator.put(&Urn::global(Kind::AddressPool, "public"), &pool).await.expect("an address pool");
    let cli = TerraformCli::with_resources(fixture, dir, SITE);
    fs::write(cli.dir.join("disk.raw"), vec![1; 1 << 20]).expect("an image file");
    let applied = cli.succeeds("apply -auto-approve");
    assert!(applied.contains("blocks = \"10.0.0.0/24 10.0.0.0/24\""), "{applied}");
    cli
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn attachments_are_swapped_moved_and_removed_in_one_apply() {
    if !has_terraform() {
        return;
    }
    let fixture = fixture().await;
    let _host = fixture.simulated_host().await;
    let dir = tempfile::tempdir().expect("a directory");
    let cli = apply_site(&fixture, dir.path()).await;

    let created_at =
        fixture.alice.get(&urn(Kind::Instance, "blue")).await.expect("it exists").metadata.created_at;

    // Each NIC needs the other's address, and only one of them is updated at a time.
    cli.edit(r#"blue = ["www"], green = ["api"]"#, r#"blue = ["api"], green = ["www"]"#);
    cli.edit(r#"blue = ["data", "logs"], green = []"#, r#"blue = [], green = ["data"]"#);
    cli.edit(r#"default = "old""#, r#"default = "new""#);
    // Both instances are resized in the same apply.
    cli.edit(r#""d2xs""#, r#""dxs""#);
    let plan = cli.succeeds("plan -out=saved");
    assert!(!plan.contains("would currently refuse"), "{plan}");
    assert!(plan.contains("restarts its guest"), "{plan}");
    cli.succeeds("apply -parallelism=1 saved");
    let blue = fixture.alice.get(&urn(Kind::Instance, "blue")).await.expect("it exists");
    assert_eq!(blue.spec["userData"], "echo blue");
    assert!(
        blue.metadata.created_at == created_at && blue.spec["skuRef"].to_string().contains("dxs"),
        "{blue:?}"
    );
    cli.assert_empty_plan();
    assert_eq!(holder(&fixture.alice, Kind::PublicIp, "www").await, "green");
    assert_eq!(holder(&fixture.alice, Kind::BlockStorage, "data").await, "green");
    assert!(fixture.alice.get(&urn(Kind::BlockStorage, "logs")).await.is_err());

    // An address is not taken from a NIC that keeps it.
    cli.edit(r#"blue = ["api"]"#, r#"blue = ["api", "www"]"#);
    cli.fails("apply -auto-approve", "detach it first");
    assert_eq!(holder(&fixture.alice, Kind::PublicIp, "www").await, "green");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn destroy_succeeds_after_drift_and_deletes_nothing_foreign() {
    if !has_terraform() {
        return;
    }
    let fixture = fixture().await;
    let _host = fixture.simulated_host().await;
    let dir = tempfile::tempdir().expect("a directory");
    let cli = apply_site(&fixture, dir.path()).await;
    let alice = &fixture.alice;

    fs::remove_file(cli.dir.join("disk.raw")).expect("removed");
    drift(alice, &urn(Kind::BlockStorage, "data"), "sizeGB", json!(2)).await;
    let blue = urn(Kind::Instance, "blue");
    drift(alice, &blue, "dataVolumes", json!([{ "deviceRef": "data" }])).await;
    alice.wait_until(&blue, Goal::Active, None, |_| {}).await.expect("the volume is released");
    let root = json!({ "spec": { "sizeGB": 1, "skuRef": "le500" } });
    alice.put(&urn(Kind::BlockStorage, "theirs"), &root).await.expect("a volume");
    let foreign = urn(Kind::Instance, "theirs");
    let spec = json!({
        "skuRef": "d2xs", "zone": "a", "bootVolume": { "deviceRef": "theirs" }, "dataVolumes": [{ "deviceRef": "logs" }],
        "securityGroupRef": "old",
    });
    alice.put(&foreign, &json!({ "spec": spec })).await.expect("an instance");
    alice.wait_until(&foreign, Goal::Active, None, |_| {}).await.expect("it is placed");

    // A foreign instance keeps the volume and the group that it uses.
    let before = alice.get(&foreign).await.expect("it exists");
    cli.fails("destroy -auto-approve", "instances/theirs");
    assert_eq!(alice.get(&foreign).await.expect("it exists").spec, before.spec);
    assert_eq!(holder(alice, Kind::BlockStorage, "logs").await, "theirs");

    alice.delete(&foreign).await.expect("deleted");
    cli.succeeds("destroy -auto-approve");
    let volumes = alice.list_all(&urn(Kind::BlockStorage, ""), None).await.expect("a list");
    assert_eq!(volumes.iter().map(|one| one.metadata.name.as_str()).collect::<Vec<_>>(), ["theirs"]);
}
