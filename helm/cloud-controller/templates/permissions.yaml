apiVersion: v1
kind: ServiceAccount
metadata:
  name: rempart-cloud-controller
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: rempart-cloud-controller
rules:
  - { apiGroups: [""], resources: [nodes], verbs: [list, watch, patch, delete] }
  - { apiGroups: [""], resources: [services], verbs: [list, watch, patch] }
  - { apiGroups: [""], resources: [nodes/status, services/status], verbs: [patch] }
  - { apiGroups: [""], resources: [events], verbs: [create] }
  # Its uid identifies the cluster.
  - { apiGroups: [""], resources: [namespaces], resourceNames: [kube-system], verbs: [get] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: rempart-cloud-controller
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: rempart-cloud-controller }
subjects:
  - { kind: ServiceAccount, name: rempart-cloud-controller, namespace: {{ .Release.Namespace | quote }} }
