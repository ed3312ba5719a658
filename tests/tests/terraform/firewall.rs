//! No mistake in a configuration, and no rename, opens a firewall.

use rempart_api::{Kind, Urn};
use serde_json::json;

use crate::terraform::client::fixture;
use crate::terraform::driver::{TerraformCli, has_terraform};

const SITE: &str = r#"
resource "rempart_network" "site" {
  name    = "site"
  cidr    = { ipv4 = "0.0.0.0/16" }
  sku_ref = "n1k"
}
resource "rempart_route_table" "site" {
  network = rempart_network.site.name
  name    = "site"
  routes  = [{ destination_cidr_block = "192.0.2.0/32", target_ref = rempart_internet_gateway.out.id }]
}
resource "rempart_internet_gateway" "out" {
  name = "out"
}
resource "rempart_subnet" "site" {
  network         = rempart_network.site.name
  name            = "site"
  cidr            = { ipv4 = "0.0.0.0/24" }
  route_table_ref = rempart_route_table.site.id
  zone            = "a"
}
resource "rempart_security_group" "db" {
  name = "old"
  rules = concat(
    [{ direction = "ingress", protocol = "tcp", ports = { list = toset(["5432"]) }, source_ref = [rempart_subnet.site.assigned_cidr.ipv4] }],
    [for port in [80] : { direction = "egress", ports = { from = port }, icmp = null }],
  )
  # lifecycle
}
resource "rempart_security_group_rule" "ssh" {
  name      = "ssh"
  direction = "ingress"
  ports     = { from = 22 }
}
resource "rempart_nic" "front" {
  name       = "front"
  subnet_ref = rempart_subnet.site.id
}
resource "rempart_network_load_balancer" "front" {
  name               = "front"
  nic_ref            = rempart_nic.front.id
  security_group_ref = rempart_security_group.db.id
  frontends          = [{ port = 80, protocol = "tcp", target = { port = 80, members = [], member_labels = { app = "web" } } }]
}
output "rules" { value = rempart_security_group.db.rules }
"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn misspelt_keys_and_renames_open_nothing() {
    let fixture = fixture().await;
    let group = |name| Urn::in_workspace(Kind::SecurityGroup, "acme", "w", name);
    let rule = json!({ "direction": "ingress", "ports": { "from": 1, "until": 2 } });
    for (urn, spec) in [
        (group("raw"), json!({ "rules": [rule] })),
        (group("raw").sibling(Kind::SecurityGroupRule, "raw"), rule),
    ] {
        let refused =
            fixture.alice.put(&urn, &json!({ "spec": spec })).await.expect_err("a field is unknown");
        assert!(refused.to_string().contains("ports/until: is not a known field"), "{refused}");
    }
    if !has_terraform() {
        return;
    }
    let _host = fixture.simulated_host().await;
    let dir = tempfile::tempdir().expect("a directory");
    let cli = TerraformCli::with_resources(&fixture, dir.path(), SITE);
    cli.succeeds("apply -auto-approve");
    cli.assert_empty_plan();
    let mut body = fixture.alice.get(&group("old")).await.expect("it exists").to_body();
    assert_eq!(body["spec"]["rules"][0]["ports"], json!({ "list": [5432] }));

    for (right, wrong, error) in [
        ("source_ref =", "source_refs =", "Unknown key source_refs in rules[0]"),
        ("ports = { from = port }", "from_port = port", "Unknown key from_port in rules[1]"),
        ("{ from = 22 }", "{ form = 22 }", "Unknown key form in ports"),
        ("{ from = 22 }", "22 + 0", "Invalid value for ports"),
    ] {
        cli.edit(right, wrong);
        cli.fails("plan", error);
        cli.edit(wrong, right);
    }

    // Drift is noticed and undone.
    body["spec"]["rules"][0]["ports"] = json!({ "from": 1, "to": 65535 });
    fixture.alice.put(&group("old"), &body).await.expect("accepted");
    cli.succeeds("apply -auto-approve");
    let spec = fixture.alice.get(&group("old")).await.expect("it exists").spec;
    assert_eq!(spec["rules"][0]["ports"], json!({ "list": [5432] }));

    cli.edit(r#"name = "old""#, r#"name = "new""#);
    cli.fails("apply -auto-approve", "create_before_destroy");
    let balancer =
        fixture.alice.get(&group("front").sibling(Kind::LoadBalancer, "front")).await.expect("it exists");
    assert!(balancer.spec["securityGroupRef"].to_string().contains("old"), "{balancer:?}");
    cli.edit("# lifecycle", "lifecycle { create_before_destroy = true }");
    cli.succeeds("apply -auto-approve");
    cli.assert_empty_plan();

    // A PUT that omits the balancer's group keeps it, and a configuration that omits it removes it.
    let front = group("front").sibling(Kind::LoadBalancer, "front");
    let mut body = fixture.alice.get(&front).await.expect("it exists").to_body();
    body["spec"].as_object_mut().expect("a spec").remove("securityGroupRef");
    let (_, balancer) = fixture.alice.put(&front, &body).await.expect("accepted");
    assert!(balancer.spec["securityGroupRef"].to_string().contains("new"), "{balancer:?}");
    cli.edit("security_group_ref = rempart_security_group.db.id", "# no group");
    cli.succeeds("apply -auto-approve");
    assert!(fixture.alice.get(&front).await.expect("it exists").spec["securityGroupRef"].is_null());

    // Terraform deletes a group before it updates the balancer, so the provider has to detach it.
    let resource = "resource \"rempart_security_group\" \"brief\" { name = \"brief\" }\noutput";
    let reference = "security_group_ref = rempart_security_group.brief.id";
    cli.edit("output", resource);
    cli.edit("# no group", reference);
    cli.succeeds("apply -auto-approve");
    cli.edit(resource, "output");
    cli.edit(reference, "");
    cli.succeeds("apply -auto-approve");
    assert!(fixture.alice.get(&front).await.expect("it exists").spec["securityGroupRef"].is_null());
    cli.succeeds("destroy -auto-approve");
}

const GRANTS: &str = r#"
resource "rempart_role_assignment" "carol" {
  name   = "carol"
  roles  = ["seca.workspace-viewer"]
  subs   = ["carol"]
  scopes = [{ workspaces = ["w"] }]
}

resource "rempart_workspace_quota" "w" {
  name  = "w"
  quota = { vcpu = 4 }
}
"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn misspelt_scopes_and_quotas_allow_nothing() {
    let fixture = fixture().await;
    let spec =
        json!({ "roles": ["seca.workspace-viewer"], "subs": ["carol"], "scopes": [{ "workspace": ["w"] }] });
    let raw = Urn::in_tenant(Kind::RoleAssignment, "acme", "raw");
    let refused = fixture.alice.put(&raw, &json!({ "spec": spec })).await.expect_err("a field is unknown");
    assert!(refused.to_string().contains("did you mean \"workspaces\""), "{refused}");
    if !has_terraform() {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let cli = TerraformCli::with_resources(&fixture, dir.path(), GRANTS);
    cli.succeeds("apply -auto-approve");
    cli.assert_empty_plan();
    for (right, wrong, error) in [
        ("{ workspaces =", "{ workspace =", "Unknown key workspace in scopes[0]"),
        ("workspaces = [\"w\"]", "workspaces = []", "would grant the whole tenant"),
        ("vcpu =", "vcpus =", "Unknown key vcpus in quota"),
    ] {
        cli.edit(right, wrong);
        cli.fails("plan", error);
        cli.edit(wrong, right);
    }
    cli.edit("{ workspaces = [\"w\"] }", "{}");
    cli.edit("vcpu = 4", "instances = 2");
    cli.succeeds("apply -auto-approve");
    cli.assert_empty_plan();
}
