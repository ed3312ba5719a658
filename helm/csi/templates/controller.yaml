{{- $rempart := .Values.rempart }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: rempart-csi-controller
  labels: {{- include "csi.selector" "controller" | nindent 4 }}
spec:
  replicas: {{ .Values.controller.replicas }}
  selector:
    matchLabels: {{- include "csi.selector" "controller" | nindent 6 }}
  template:
    metadata:
      labels: {{- include "csi.selector" "controller" | nindent 8 }}
      annotations: { kubectl.kubernetes.io/default-container: driver }
    spec:
      {{- include "csi.pod" (list . "controller") | nindent 6 }}
      priorityClassName: system-cluster-critical
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: { type: RuntimeDefault }
      # The volumes of a dead node can move only if a replica runs elsewhere.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "csi.selector" "controller" | nindent 20 }}
      containers:
        - name: driver
          {{- include "csi.image" . | nindent 10 }}
          args:
            - csi-controller
            - --socket=/csi/csi.sock
            - --private-key-file=/rempart/key.pem
            {{- if $rempart.hasPrivateCa }}
            - --ca-file=/rempart/ca.crt
            {{- end }}
            {{- range $key := list "server" "serviceAccount" "privateKeyId" "workspace" "cluster" }}
            - {{ printf "--%s=%v" (kebabcase $key) (required (printf "Set rempart.%s." $key) (get $rempart $key)) | quote }}
            {{- end }}
          env:
            - { name: REMPART_ALLOW_PLAIN_HTTP, value: {{ $rempart.allowPlainHttp | quote }} }
          resources: { requests: { cpu: 10m, memory: 32Mi } }
          securityContext: {{ include "csi.confined" . }}
          volumeMounts:
            - { name: socket, mountPath: /csi }
            - { name: rempart, mountPath: /rempart, readOnly: true }
        {{- /* Volumes grow online, so the resizer need not watch pods. */}}
        {{- $sidecars := dict "csi-attacher" list "csi-resizer" (list "--handle-volume-inuse-error=false") }}
        {{- $_ := set $sidecars "csi-provisioner" (list "--extra-create-metadata" "--strict-topology") }}
        {{- if .Values.snapshots }}{{ $_ := set $sidecars "csi-snapshotter" (list "--extra-create-metadata") }}{{ end }}
        {{- range $name, $flags := $sidecars }}
        - {{ include "csi.sidecar" (list $ $name) | nindent 10 | trim }}
          # The driver answers within 45 seconds, unless Rempart's API is slow.
          args: {{ concat (list "--csi-address=/csi/csi.sock" "--leader-election" "--timeout=2m" "--retry-interval-max=1m") $flags | toJson }}
          volumeMounts:
            - { name: socket, mountPath: /csi }
        {{- end }}
      volumes:
        - name: socket
          emptyDir: {}
        - name: rempart
          secret: { secretName: {{ $rempart.secret | quote }}, defaultMode: 0440 }
