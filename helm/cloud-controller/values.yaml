# docs/using/kubernetes-cloud-controller.md documents every key. values.schema.json rejects unknown keys and wrong types.

rempart:
  server: ""
  serviceAccount: ""
  privateKeyId: ""
  # Secret with key.pem, and with ca.crt if hasPrivateCa is set.
  secret: rempart-cloud-controller
  hasPrivateCa: false
  allowPlainHttp: false
  workspace: ""
  cluster: ""

image:
  repository: rempart-kubernetes
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# The cluster's own API server. Without a host, it is reached through the service "kubernetes", which needs kube-proxy.
kubernetes:
  host: ""
  port: 6443

replicas: 2
nodeSelector: {}
