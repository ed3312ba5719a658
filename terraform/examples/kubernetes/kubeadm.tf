# The nodes' user data. Everyone who may change an instance can read it, so it holds no secret but the short-lived join token.

locals {
  kubeadm_api = "kubeadm.k8s.io/v1beta4"

  api_server = try(var.cluster_configuration.apiServer, {})
  cluster_configuration = merge(
    var.cluster_configuration,
    { apiServer = merge(local.api_server, { certSANs = concat(try(local.api_server.certSANs, []), [rempart_public_ip.control.ip_address]) }) },
    { apiVersion = local.kubeadm_api, kind = "ClusterConfiguration" },
  )

  node_configuration = {
    control = { kind = "InitConfiguration", bootstrapTokens = [{ token = var.join_token, ttl = "1h" }] }
    worker = {
      kind     = "JoinConfiguration"
      timeouts = { discovery = "1h" }
      # The CA does not exist yet. The token signs its certificate, and no other instance can send from the control plane's address.
      discovery = { bootstrapToken = {
        apiServerEndpoint = "${local.nodes.control.address}:6443", token = var.join_token, unsafeSkipCAVerification = true
      } }
    }
  }

  files = { for name, node in local.nodes : name => {
    "/etc/kubernetes/cluster.yaml" = yamlencode(local.cluster_configuration)
    "/etc/kubernetes/node.yaml" = yamlencode(merge(local.node_configuration[node.role], {
      apiVersion       = local.kubeadm_api
      nodeRegistration = { kubeletExtraArgs = [{ name = "cloud-provider", value = "external" }, { name = "node-ip", value = node.address }] }
    }))
    "/etc/kubernetes/proxy.yaml" = yamlencode({
      apiVersion = "kubeproxy.config.k8s.io/v1alpha1", kind = "KubeProxyConfiguration", mode = "nftables", clusterCIDR = local.pod_block
    })
    # A service, because cloud-init publishes the SSH host keys only after its own commands have ended.
    "/etc/systemd/system/set-up-node.service" = <<-END
      [Service]
      Type=oneshot
      RemainAfterExit=yes
      ExecStart=/bin/sh /root/set-up-node ${node.role} ${local.pod_block} ${node.pod_block} ${var.package_repository}
    END
    "/root/set-up-node"                       = file("${path.module}/set-up-node")
  } }

  user_data = { for name, node in local.nodes : name => "#cloud-config\n${jsonencode({
    write_files = [for path, content in local.files[name] : { path = path, content = content, permissions = "0600" }]
    runcmd      = [["systemctl", "start", "--no-block", "set-up-node"]]
  })}" }
}
