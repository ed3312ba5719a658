# A kubeadm cluster in a workspace of its own. docs/using/kubernetes.md leads through it.
#
# Endpoint and credentials come from REMPART_SERVER, REMPART_TOKEN and REMPART_TENANT, or the current `rempart` context.

terraform {
  required_providers {
    rempart = {
      source = "terraform.local/rempart/rempart"
    }
  }
}

locals {
  node_block = "10.0.1.0/24"
  pod_block  = "10.244.0.0/16"

  # A node's number determines its address and the block of its pods.
  numbers = merge({ control = 0 }, { for number in range(1, var.workers + 1) : "worker-${number}" => number })
  nodes = { for name, number in local.numbers : name => {
    role      = number == 0 ? "control" : "worker"
    address   = cidrhost(local.node_block, 100 + number)
    pod_block = cidrsubnet(local.pod_block, 8, number)
  } }
}

data "rempart_image" "system" {
  name = var.image
}

resource "rempart_workspace" "cluster" {
  name = var.name
}

resource "rempart_block_storage" "boot" {
  for_each         = local.nodes
  workspace        = rempart_workspace.cluster.name
  name             = "${each.key}-boot"
  size_gb          = var.disk_gb
  sku_ref          = "skus/${var.storage_sku}"
  source_image_ref = data.rempart_image.system.id

  # A refreshed image must not replace all nodes at once.
  lifecycle {
    ignore_changes = [source_image_ref]
  }
}

resource "rempart_instance" "node" {
  for_each        = local.nodes
  workspace       = rempart_workspace.cluster.name
  name            = each.key
  sku_ref         = "skus/${var.instance_sku}"
  zone            = var.zone
  boot_volume     = { device_ref = rempart_block_storage.boot[each.key].id }
  primary_nic_ref = rempart_nic.node[each.key].id
  ssh_keys        = var.ssh_keys
  user_data       = local.user_data[each.key]

  # A node reads its user data only once.
  lifecycle {
    ignore_changes = [user_data]
  }
}

output "address" {
  description = "The public address of the control plane."
  value       = rempart_public_ip.control.ip_address
}
