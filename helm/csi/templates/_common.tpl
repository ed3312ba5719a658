{{/* A cluster has one driver of this name, so the objects' names do not depend on the release. */}}
{{- define "csi.driver" }}block.csi.rempart{{ end }}

{{- define "csi.selector" -}}
app.kubernetes.io/name: rempart-csi
app.kubernetes.io/component: {{ . }}
{{- end }}

{{- define "csi.image" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
{{- end }}

{{/* Takes a list of the root context and the sidecar's name. */}}
{{- define "csi.sidecar" -}}
{{- $values := (first .).Values -}}
{{- $repository := required "Set sidecars.repository to the repository with the upstream CSI sidecars." $values.sidecars.repository -}}
name: {{ last . }}
image: "{{ $repository }}/{{ last . }}:{{ get $values.sidecars.tags (last .) }}"
imagePullPolicy: {{ $values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
resources: { requests: { cpu: 10m, memory: 32Mi } }
securityContext: {{ include "csi.confined" . }}
{{- end }}

{{- define "csi.confined" -}}
{ allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
{{- end }}

{{/* Takes a list of the root context and the component's name. */}}
{{- define "csi.pod" -}}
{{- $values := (first .).Values -}}
serviceAccountName: rempart-csi-{{ last . }}
enableServiceLinks: false
nodeSelector: {{ toJson (get $values (last .)).nodeSelector }}
tolerations: {{ toJson (get $values (last .)).tolerations }}
{{- with $values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ . | quote }}
  {{- end }}
{{- end }}
{{- end }}
