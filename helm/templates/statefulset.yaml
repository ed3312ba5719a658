{{- $name := include "rempart.name" . }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "rempart.labels" . | nindent 4 }}
spec:
  # Always three: membership is changed with `rempart cluster`, not by scaling.
  replicas: 3
  serviceName: {{ $name }}-peers
  # The pods bootstrap the cluster together; none is ready until all have started.
  podManagementPolicy: Parallel
  updateStrategy: { type: RollingUpdate }
  # Each volume holds the identity of a cluster member.
  persistentVolumeClaimRetentionPolicy: { whenDeleted: Retain, whenScaled: Retain }
  selector:
    matchLabels: {{- include "rempart.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "rempart.labels" . | nindent 8 }}
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "9464"
        checksum/settings: {{ toJson .Values.settings | sha256sum }}
    spec:
      automountServiceAccountToken: false
      # Otherwise a service named rempart-smtp, for example, would set variables with the prefix of the controller's settings.
      enableServiceLinks: false
      # The first process of a container ignores SIGTERM unless it has a handler, and must reap the orphans of a killed Postgres.
      shareProcessNamespace: true
      # After preStop, transferring leadership and flushing to Postgres take at most 40 s.
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        # Avoid restoring group access, which Postgres and the keys refuse.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ . | quote }}
        {{- end }}
      {{- end }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "rempart.selector" . | nindent 18 }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      initContainers:
        - name: identity
          image: {{ include "rempart.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: ["/bin/sh", "/chart/controller.sh", "identity"]
          env: &environment
            - name: ORDINAL
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - { name: VOLUME, value: /var/lib/rempart }
            - { name: FOUNDING, value: /founding }
            - { name: ADDRESSES, value: {{ include "rempart.addresses" . | quote }} }
            - { name: REMPART_HTTP_LISTEN, value: "0.0.0.0:8080" }
            - { name: REMPART_INTERNAL_LISTEN, value: "0.0.0.0:7080" }
            - { name: REMPART_METRICS_LISTEN, value: "0.0.0.0:9464" }
            - { name: SECRETS, value: /secrets }
            - { name: PRIVATE, value: /run/rempart }
            {{- if .Values.tlsSecret }}
            - { name: REMPART_HTTP_TLS_CERT, value: /run/rempart/tls/tls.crt }
            - { name: REMPART_HTTP_TLS_KEY, value: /run/rempart/tls/tls.key }
            {{- end }}
            - { name: REMPART_CONTROLLER_CONFIG, value: /chart/controller.toml }
          volumeMounts: &mounts
            - { name: data, mountPath: /var/lib/rempart }
            - { name: chart, mountPath: /chart, readOnly: true }
            - { name: founding, mountPath: /founding, readOnly: true }
            - { name: tmp, mountPath: /tmp }
            - { name: private, mountPath: /run/rempart }
            {{- if .Values.tlsSecret }}
            - { name: tls, mountPath: /secrets/tls, readOnly: true }
            {{- end }}
            {{- if .Values.filesSecret }}
            - { name: files, mountPath: /secrets/files, readOnly: true }
            {{- end }}
          securityContext: &confined
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
      containers:
        - name: controller
          image: {{ include "rempart.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: ["/bin/sh", "/chart/controller.sh", "run"]
          env: *environment
          {{- with .Values.environmentSecret }}
          envFrom: [{ secretRef: { name: {{ . | quote }} } }]
          {{- end }}
          ports:
            - { name: api, containerPort: 8080 }
            - { name: internal, containerPort: 7080 }
            - { name: metrics, containerPort: 9464 }
          # Services keep sending new connections for a moment after the pod's deletion has begun.
          lifecycle: { preStop: { exec: { command: [sleep, "5"] } } }
          # Ready: a leader is reachable, all acknowledged entries are applied, and Postgres accepts writes.
          readinessProbe:
            httpGet: { path: /readyz, port: api, scheme: {{ include "rempart.scheme" . }} }
            periodSeconds: 5
            timeoutSeconds: 3
          # Restart only a hung process; a restart does not help one that is waiting for its peers.
          livenessProbe:
            httpGet: { path: /healthz, port: api, scheme: {{ include "rempart.scheme" . }} }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # The controller loads its state before it listens.
          startupProbe:
            tcpSocket: { port: api }
            periodSeconds: 5
            failureThreshold: 360
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts: *mounts
          securityContext: *confined
      volumes:
        - name: chart
          configMap: { name: {{ $name }} }
        - name: founding
          secret: { secretName: {{ .Values.foundingSecret | quote }}, optional: true, defaultMode: 0400 }
        - name: tmp
          emptyDir: {}
        - name: private
          emptyDir: { medium: Memory }
        {{- with .Values.filesSecret }}
        - name: files
          secret: { secretName: {{ . | quote }}, defaultMode: 0400 }
        {{- end }}
        {{- if .Values.tlsSecret }}
        - name: tls
          secret: { secretName: {{ .Values.tlsSecret | quote }}, defaultMode: 0400 }
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources: { requests: { storage: {{ .Values.storage.size }} } }
