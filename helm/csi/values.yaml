# docs/using/kubernetes-volumes.md documents every key. values.schema.json rejects unknown keys and wrong types.

rempart:
  server: ""
  serviceAccount: ""
  privateKeyId: ""
  # Secret with key.pem, and with ca.crt if hasPrivateCa is set.
  secret: rempart-csi
  hasPrivateCa: false
  allowPlainHttp: false
  workspace: ""
  cluster: ""

image:
  repository: rempart-kubernetes
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

sidecars:
  # The repository "sig-storage" of the Kubernetes project's registry, or your mirror of it.
  repository: ""
  tags:
    csi-attacher: v4.13.1
    csi-node-driver-registrar: v2.18.1
    csi-provisioner: v6.4.1
    csi-resizer: v2.3.1
    csi-snapshotter: v8.7.1

storageClasses:
  rempart:
    isDefault: true

# Needs the snapshot controller and its custom resource definitions.
snapshots: false

controller:
  replicas: 2
  nodeSelector: {}
  tolerations:
    - { key: node-role.kubernetes.io/control-plane, effect: NoSchedule }

node:
  kubeletDir: /var/lib/kubelet
  otherVolumes: 0
  nodeSelector: {}
  tolerations:
    - { operator: Exists }
