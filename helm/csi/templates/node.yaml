{{- $kubelet := .Values.node.kubeletDir }}
{{- $plugin := printf "%s/plugins/%s" $kubelet (include "csi.driver" .) }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: rempart-csi-node
  labels: {{- include "csi.selector" "node" | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "csi.selector" "node" | nindent 6 }}
  template:
    metadata:
      labels: {{- include "csi.selector" "node" | nindent 8 }}
      annotations: { kubectl.kubernetes.io/default-container: driver }
    spec:
      {{- include "csi.pod" (list . "node") | nindent 6 }}
      priorityClassName: system-node-critical
      # Volumes can then be mounted and unmounted while the pod network is down. The driver listens on no port.
      hostNetwork: true
      securityContext: { runAsUser: 0, runAsGroup: 0 }
      containers:
        - name: driver
          {{- include "csi.image" . | nindent 10 }}
          args: [csi-node, --socket=/csi/csi.sock, "--other-volumes={{ .Values.node.otherVolumes }}"]
          env:
            - name: NODE_NAME
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
          resources: { requests: { cpu: 10m, memory: 32Mi } }
          securityContext: { privileged: true }
          volumeMounts:
            - { name: plugin, mountPath: /csi }
            - { name: kubelet, mountPath: {{ $kubelet | quote }}, mountPropagation: Bidirectional }
            - { name: devices, mountPath: /dev }
        - {{ include "csi.sidecar" (list . "csi-node-driver-registrar") | nindent 10 | trim }}
          args: [--csi-address=/csi/csi.sock, --timeout=30s, "--kubelet-registration-path={{ $plugin }}/csi.sock"]
          volumeMounts:
            - { name: plugin, mountPath: /csi }
            - { name: registration, mountPath: /registration }
      volumes:
        - name: plugin
          hostPath: { path: {{ $plugin | quote }}, type: DirectoryOrCreate }
        - name: registration
          hostPath: { path: "{{ $kubelet }}/plugins_registry", type: Directory }
        - name: kubelet
          hostPath: { path: {{ $kubelet | quote }}, type: Directory }
        - name: devices
          hostPath: { path: /dev, type: Directory }
