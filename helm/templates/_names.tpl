{{- define "rempart.name" -}}
{{- if contains "rempart" .Release.Name }}{{ .Release.Name | trunc 40 | trimSuffix "-" }}{{ else }}{{ printf "%s-rempart" .Release.Name | trunc 40 | trimSuffix "-" }}{{ end }}
{{- end }}

{{- define "rempart.selector" -}}
app.kubernetes.io/name: rempart
app.kubernetes.io/instance: {{ .Release.Name }}
app.kubernetes.io/component: controller
{{- end }}

{{- define "rempart.labels" -}}
{{ include "rempart.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{- define "rempart.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{/* The controllers' addresses, in pod order. */}}
{{- define "rempart.addresses" -}}
{{- $name := include "rempart.name" . -}}
{{- if .Values.addresses -}}
{{ join " " .Values.addresses }}
{{- else -}}
{{- range $ordinal := until 3 }}{{ if $ordinal }} {{ end }}{{ $name }}-{{ $ordinal }}.{{ $name }}-peers.{{ $.Release.Namespace }}.svc:7080{{ end }}
{{- end }}
{{- end }}

{{- define "rempart.scheme" -}}
{{ if get .Values.settings "http-plain" }}HTTP{{ else }}HTTPS{{ end }}
{{- end }}
