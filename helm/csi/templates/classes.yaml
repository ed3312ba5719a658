apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: {{ include "csi.driver" . }}
spec:
  attachRequired: true
  fsGroupPolicy: File
  # A hot-plugged NIC takes the port of a volume.
  nodeAllocatableUpdatePeriodSeconds: 600
{{- range $name, $class := .Values.storageClasses }}
{{- if not (kindIs "invalid" $class) }}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: {{ $name | quote }}
  annotations:
    storageclass.kubernetes.io/is-default-class: {{ $class.isDefault | default false | quote }}
provisioner: {{ include "csi.driver" $ }}
# The volume gets the zone of its first pod.
volumeBindingMode: WaitForFirstConsumer
allowVolumeExpansion: true
reclaimPolicy: {{ $class.reclaimPolicy | default "Delete" }}
parameters:
  csi.storage.k8s.io/fstype: {{ $class.fsType | default "ext4" }}
  {{- with $class.sku }}
  sku: {{ . | quote }}
  {{- end }}
{{- end }}
{{- end }}
{{- if .Values.snapshots }}
---
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata:
  name: rempart
  annotations:
    snapshot.storage.kubernetes.io/is-default-class: "true"
driver: {{ include "csi.driver" . }}
deletionPolicy: Delete
{{- end }}
