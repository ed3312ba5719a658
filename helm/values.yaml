# README.md documents every key. values.schema.json rejects unknown keys and wrong types.

image:
  repository: rempart-controller
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# Secret with the output of `rempart-controller init` and the other controllers' join tokens. Needed only for bootstrap.
foundingSecret: rempart-founding

# Three HOST:PORT addresses at which peers and agents reach the controllers. If empty, cluster-internal DNS names are used.
addresses: []

# Controller settings, as named in docs/reference/configuration.md.
settings:
  operators: operator
  log-format: json

# A secret of type kubernetes.io/tls, with the certificate of the REST API. Without it, the cluster's CA issues one.
tlsSecret: ""

# Secrets whose keys become environment variables, and files in /run/rempart/files.
environmentSecret: ""
filesSecret: ""

storage:
  size: 50Gi
  className: ""

resources:
  requests: { cpu: 500m, memory: 1Gi }
  limits: { memory: 4Gi }

api:
  type: ClusterIP
  port: 443
  annotations: {}

# One service per controller, if `addresses` is set.
internal:
  type: LoadBalancer
  annotations: {}

nodeSelector: {}
tolerations: []
