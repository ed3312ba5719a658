# A service account for each driver, with only the permissions that it uses.

locals {
  grants = {
    csi = {
      account = "csi"
      scope   = { workspaces = [var.name] }
      permissions = [
        { provider = "seca.compute", resources = ["instances/*"], verb = ["get", "put"] },
        { provider = "seca.storage", resources = ["block-storages/*"], verb = ["get", "list", "put", "delete"] },
        { provider = "rempart.storage", resources = ["snapshots/*"], verb = ["get", "put", "delete"] },
      ]
    }
    # SKUs belong to the tenant, not to a workspace.
    csi-skus = {
      account     = "csi"
      scope       = { workspaces = null }
      permissions = [{ provider = "seca.storage", resources = ["skus/*"], verb = ["get", "list"] }]
    }
    cloud = {
      account = "cloud"
      scope   = { workspaces = [var.name] }
      permissions = [
        { provider = "seca.compute", resources = ["instances/*"], verb = ["get", "list"] },
        { provider = "seca.network", resources = ["nics/*", "public-ips/*", "security-groups/*"], verb = ["get", "list", "put", "delete"] },
        { provider = "seca.loadbalancer", resources = ["network-load-balancers/*"], verb = ["get", "list", "put", "delete"] },
      ]
    }
  }
  accounts = { for driver, account in rempart_service_account.driver : driver => "${account.tenant}/${account.name}" }
}

resource "rempart_service_account" "driver" {
  for_each = var.public_keys
  name     = "${var.name}-${each.key}"
  keys     = [{ kid = "first", kty = "OKP", crv = "Ed25519", x = each.value }]
}

resource "rempart_role" "driver" {
  for_each    = local.grants
  name        = "${var.name}-${each.key}"
  permissions = each.value.permissions
}

resource "rempart_role_assignment" "driver" {
  for_each = local.grants
  name     = "${var.name}-${each.key}"
  roles    = [rempart_role.driver[each.key].name]
  subs     = ["sa:${local.accounts[each.value.account]}"]
  scopes   = [each.value.scope]
}

locals {
  values = { for driver, account in local.accounts : driver => {
    rempart = { serviceAccount = account, privateKeyId = "first", workspace = var.name, cluster = var.name }
  } }
}

output "csi_values" {
  description = "Values for the chart helm/csi."
  value       = yamlencode(local.values.csi)
}

output "cloud_values" {
  description = "Values for the chart helm/cloud-controller."
  value       = yamlencode(merge(local.values.cloud, { kubernetes = { host = local.nodes.control.address } }))
}
