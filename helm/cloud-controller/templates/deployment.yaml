{{- $rempart := .Values.rempart }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: rempart-cloud-controller
  labels: &labels { app.kubernetes.io/name: rempart-cloud-controller }
spec:
  replicas: {{ .Values.replicas }}
  selector: { matchLabels: *labels }
  template:
    metadata:
      labels: *labels
    spec:
      serviceAccountName: rempart-cloud-controller
      enableServiceLinks: false
      priorityClassName: system-cluster-critical
      # It must run before any node is initialised, and so before the pod network and the cluster's DNS. It listens on no port.
      hostNetwork: true
      dnsPolicy: Default
      tolerations:
        - { key: node.cloudprovider.kubernetes.io/uninitialized, operator: Exists, effect: NoSchedule }
        - { key: node.kubernetes.io/not-ready, operator: Exists, effect: NoSchedule }
        - { key: node-role.kubernetes.io/control-plane, operator: Exists, effect: NoSchedule }
      nodeSelector: {{ toJson .Values.nodeSelector }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm: { topologyKey: kubernetes.io/hostname, labelSelector: { matchLabels: *labels } }
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ . | quote }}
        {{- end }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: controller
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          terminationMessagePolicy: FallbackToLogsOnError
          args:
            - cloud-controller
            - --private-key-file=/rempart/key.pem
            {{- if $rempart.hasPrivateCa }}
            - --ca-file=/rempart/ca.crt
            {{- end }}
            {{- range $key := list "server" "serviceAccount" "privateKeyId" "workspace" "cluster" }}
            - {{ printf "--%s=%v" (kebabcase $key) (required (printf "Set rempart.%s." $key) (get $rempart $key)) | quote }}
            {{- end }}
          env:
            - { name: REMPART_ALLOW_PLAIN_HTTP, value: {{ $rempart.allowPlainHttp | quote }} }
          {{- if .Values.kubernetes.host }}
            - { name: KUBERNETES_SERVICE_HOST, value: {{ .Values.kubernetes.host | quote }} }
            - { name: KUBERNETES_SERVICE_PORT, value: {{ .Values.kubernetes.port | quote }} }
          {{- end }}
          resources: { requests: { cpu: 10m, memory: 32Mi } }
          securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
          volumeMounts:
            - { name: rempart, mountPath: /rempart, readOnly: true }
      volumes:
        - name: rempart
          secret: { secretName: {{ $rempart.secret | quote }}, defaultMode: 0440 }
