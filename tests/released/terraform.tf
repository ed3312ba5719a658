# One resource of every managed type except rempart_backup, rempart_model_endpoint and rempart_object_storage_account, which need
# a real disk, guest or gateway.
# Each release keeps a copy of this file, with the state that its provider wrote.

terraform {
  required_providers {
    rempart = { source = "terraform.local/rempart/rempart" }
  }
}

variable "operator_token" {
  sensitive = true
}

provider "rempart" {
  alias = "operator"
  token = var.operator_token
}

provider "rempart" {
  tenant = "acme"
}

resource "rempart_tenant" "acme" {
  provider = rempart.operator
  name     = "acme"
  owners   = ["alice"]
  quota    = { instances = 20, vcpu = 64, gpus = 1, load_balancers = 2, nat_gateways = 2 }
}

resource "rempart_host" "h1" {
  provider   = rempart.operator
  name       = "h1"
  labels     = { rack = "r1" }
  overcommit = { vcpu_percent = 200, memory_percent = 100, disk_percent = 100 }
}

resource "rempart_address_pool" "public" {
  provider = rempart.operator
  name     = "public"
  blocks   = ["203.0.113.0/28"]
}

resource "rempart_token_revocation" "zed" {
  provider = rempart.operator
  name     = "zed"
  subject  = "zed"
}

resource "rempart_instance_sku" "small" {
  provider = rempart.operator
  name     = "small"
  vcpu     = 1
  ram      = 1
}

resource "rempart_storage_sku" "limited" {
  provider        = rempart.operator
  name            = "limited"
  type            = "local-ephemeral"
  iops            = 2000
  min_volume_size = 1
  extensions      = { "rempart.storage/limits" = "on" }
}

resource "rempart_network_sku" "slow" {
  provider  = rempart.operator
  name      = "slow"
  bandwidth = 100
  packets   = 10000
}

resource "rempart_backup_target" "offsite" {
  provider = rempart.operator
  name     = "offsite"
  place    = "/nonexistent/backups"
}

resource "rempart_workspace" "shop" {
  tenant      = rempart_tenant.acme.name
  name        = "shop"
  labels      = { tier = "web" }
  annotations = { note = "Grüße, \"quoted\"" }
}

locals {
  workspace = rempart_workspace.shop.name
}

resource "rempart_workspace_quota" "shop" {
  name  = local.workspace
  quota = { instances = 10 }
}

resource "rempart_service_account" "deploy" {
  tenant = rempart_tenant.acme.name
  name   = "deploy"
  keys   = [{ kid = "k1", kty = "OKP", crv = "Ed25519", x = "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo" }]
}

resource "rempart_role" "reader" {
  tenant      = rempart_tenant.acme.name
  name        = "reader"
  permissions = [{ provider = "seca.compute", resources = ["*"], verb = ["get", "list"] }]
}

resource "rempart_role_assignment" "readers" {
  name   = "readers"
  roles  = [rempart_role.reader.name]
  subs   = ["bob"]
  scopes = [{ workspaces = [local.workspace] }]
}

resource "rempart_network" "front" {
  workspace        = local.workspace
  name             = "front"
  cidr             = { ipv4 = "10.0.0.0/16" }
  additional_cidrs = [{ ipv4 = "0.0.0.0/20" }]
  sku_ref          = rempart_network_sku.slow.id
}

resource "rempart_internet_gateway" "out" {
  workspace = local.workspace
  name      = "out"
}

resource "rempart_route_table" "main" {
  workspace = local.workspace
  network   = rempart_network.front.name
  name      = "main"
  routes    = [{ destination_cidr_block = "0.0.0.0/0", target_ref = rempart_internet_gateway.out.id }]
}

resource "rempart_subnet" "web" {
  workspace       = local.workspace
  network         = rempart_network.front.name
  name            = "web"
  cidr            = { ipv4 = "0.0.0.0/24" }
  route_table_ref = rempart_route_table.main.id
  zone            = "a"
}

resource "rempart_public_ip" "web" {
  workspace  = local.workspace
  name       = "web"
  version    = "IPv4"
  depends_on = [rempart_address_pool.public]
}

resource "rempart_security_group_rule" "https" {
  workspace = local.workspace
  name      = "https"
  direction = "ingress"
  protocol  = "tcp"
  ports     = { list = [80, 443] }
}

resource "rempart_security_group" "web" {
  workspace = local.workspace
  name      = "web"
  rule_refs = [rempart_security_group_rule.https.id]
  rules     = [{ direction = "ingress", protocol = "tcp", ports = { from = 22 }, source_ref = ["192.0.2.0/24"] }, { direction = "egress" }]
}

resource "rempart_nic" "web" {
  workspace           = local.workspace
  name                = "web"
  subnet_ref          = rempart_subnet.web.id
  public_ip_refs      = [rempart_public_ip.web.id]
  security_group_refs = [rempart_security_group.web.id]
}

resource "rempart_image" "blank" {
  tenant           = rempart_tenant.acme.name
  name             = "blank"
  source_file      = "disk.raw"
  upload_workspace = local.workspace
  cpu_architecture = "amd64"
}

resource "rempart_block_storage" "disks" {
  for_each  = toset(["system", "data"])
  workspace = local.workspace
  name      = each.key
  size_gb   = 1
  sku_ref   = rempart_storage_sku.limited.id
}

resource "rempart_ssh_key" "laptop" {
  tenant     = rempart_tenant.acme.name
  name       = "laptop"
  public_key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAINdamAGCsQq31Uv+08lkBzoO4XLz2qYjJa8CGmj3B1Ea alice"
}

resource "rempart_instance" "web" {
  workspace       = local.workspace
  name            = "web"
  sku_ref         = rempart_instance_sku.small.id
  zone            = "a"
  boot_volume     = { device_ref = rempart_block_storage.disks["system"].id }
  data_volumes    = [{ device_ref = rempart_block_storage.disks["data"].id }]
  primary_nic_ref = rempart_nic.web.id
  ssh_key_names   = [rempart_ssh_key.laptop.name]
  user_data       = "#cloud-config\n"
  timeouts        = { create = "2m" }
}

resource "rempart_snapshot" "monday" {
  workspace    = local.workspace
  name         = "monday"
  instance_ref = rempart_instance.web.id
  timeouts     = { create = "30s" }
}

resource "rempart_backup_bucket" "own" {
  workspace                    = local.workspace
  name                         = "own"
  place                        = "s3://own/backups"
  endpoint                     = "https://s3.example"
  access_key_id                = "key"
  secret_access_key_wo         = "not-a-secret"
  secret_access_key_wo_version = 1
}

# Its volume is on no host, so it never starts a backup.
resource "rempart_backup_schedule" "nightly" {
  workspace          = local.workspace
  name               = "nightly"
  every_hours        = 24
  keep               = 7
  keep_weekly        = 4
  at                 = "02:30"
  time_zone          = "Europe/Paris"
  target             = rempart_backup_target.offsite.name
  block_storage_refs = [rempart_block_storage.unused.id]
}

resource "rempart_block_storage" "unused" {
  workspace = local.workspace
  name      = "unused"
  size_gb   = 1
  sku_ref   = "le500"
}

resource "rempart_nic" "services" {
  for_each   = toset(["balancer", "nat"])
  workspace  = local.workspace
  name       = each.key
  subnet_ref = rempart_subnet.web.id
}

resource "rempart_certificate" "shop" {
  workspace = local.workspace
  name      = "shop"
  domains   = ["shop.example"]
}

resource "rempart_network_load_balancer" "shop" {
  workspace = local.workspace
  name      = "shop"
  nic_ref   = rempart_nic.services["balancer"].id
  frontends = [
    { port = 53, protocol = "udp", target = { member_labels = { tier = "dns" } } },
    {
      port     = 443
      protocol = "tcp"
      http     = { certificate_refs = [rempart_certificate.shop.id], sticky_sessions = true }
      target   = { port = 80, members = [rempart_nic.web.id], health_check = { interval = 5, timeout = 2, retry = 1 } }
    },
  ]
}

resource "rempart_public_ip" "nat" {
  workspace  = local.workspace
  name       = "nat"
  version    = "IPv4"
  depends_on = [rempart_address_pool.public]
}

resource "rempart_internet_nat_gateway_instance" "out" {
  workspace     = local.workspace
  name          = "out"
  zone          = "a"
  nic_ref       = rempart_nic.services["nat"].id
  public_ip_ref = rempart_public_ip.nat.id
}

resource "rempart_price_list" "first" {
  provider      = rempart.operator
  name          = "first"
  valid_from    = "2100-01-01"
  currency      = "EUR"
  provider_name = "Example Cloud"
  prices        = [{ item = "instance", variant = "small", monthly = "4.50" }, { item = "volume", monthly = "0.045" }]
}

resource "rempart_provider_network" "office" {
  provider  = rempart.operator
  name      = "office"
  interface = "eno1"
  vlan      = 20
  zone      = "a"
  cidr      = { ipv4 = "198.51.100.0/24" }
  grants    = [{ tenant = rempart_tenant.acme.name, addresses = ["198.51.100.7"] }]
}

resource "rempart_object_gateway" "ceph" {
  provider                     = rempart.operator
  name                         = "ceph"
  endpoint                     = "https://127.0.0.1:1"
  admin_endpoints              = ["https://127.0.0.1:2"]
  access_key_id                = "key"
  secret_access_key_wo         = "not-a-secret"
  secret_access_key_wo_version = 1
}

resource "rempart_budget" "all" {
  tenant          = rempart_tenant.acme.name
  name            = "all"
  amount          = 500
  currency        = "EUR"
  warn_at_percent = 90
}

resource "rempart_notification_channel" "chat" {
  tenant                    = rempart_tenant.acme.name
  name                      = "chat"
  url                       = "https://127.0.0.1:3/hook"
  topics                    = ["certificates"]
  signing_secret_wo         = "whsec_AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"
  signing_secret_wo_version = 1
}
