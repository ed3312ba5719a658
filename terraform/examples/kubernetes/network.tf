# The nodes' network. Rempart routes each node's block of pod addresses to it, so the cluster needs no overlay.

resource "rempart_network" "cluster" {
  workspace = rempart_workspace.cluster.name
  name      = "cluster"
  cidr      = { ipv4 = "10.0.0.0/16" }
  sku_ref   = "skus/n1k"
}

resource "rempart_internet_gateway" "cluster" {
  workspace = rempart_workspace.cluster.name
  name      = "cluster"
}

resource "rempart_route_table" "nodes" {
  workspace = rempart_workspace.cluster.name
  network   = rempart_network.cluster.name
  name      = "nodes"
  # The instances are named as text, because they depend on this table.
  routes = concat(
    [{ destination_cidr_block = "0.0.0.0/0", target_ref = rempart_internet_gateway.cluster.id }],
    [for name, node in local.nodes : { destination_cidr_block = node.pod_block, target_ref = "instances/${name}" }],
  )
}

resource "rempart_subnet" "nodes" {
  workspace       = rempart_workspace.cluster.name
  network         = rempart_network.cluster.name
  name            = "nodes"
  cidr            = { ipv4 = local.node_block }
  route_table_ref = rempart_route_table.nodes.id
  zone            = var.zone
}

resource "rempart_security_group" "node" {
  for_each = {
    control = [{ direction = "ingress", protocol = "tcp", ports = { list = [22, 6443] }, source_ref = var.admin_networks }]
    # Workers have no public IP, so external clients reach their node ports only through a load balancer.
    worker = [{ direction = "ingress", protocol = "tcp+udp", ports = { from = 30000, to = 32767 }, source_ref = ["0.0.0.0/0"] }]
  }
  workspace = rempart_workspace.cluster.name
  name      = each.key
  rules = concat(each.value, [
    { direction = "ingress", source_ref = [local.node_block, local.pod_block] },
    { direction = "egress" },
  ])
}

resource "rempart_public_ip" "control" {
  workspace = rempart_workspace.cluster.name
  name      = "control"
  version   = "IPv4"
}

resource "rempart_nic" "node" {
  for_each            = local.nodes
  workspace           = rempart_workspace.cluster.name
  name                = each.key
  subnet_ref          = rempart_subnet.nodes.id
  addresses           = [each.value.address]
  public_ip_refs      = each.value.role == "control" ? [rempart_public_ip.control.id] : null
  security_group_refs = [rempart_security_group.node[each.value.role].id]
}
