apiVersion: v2
name: rempart-csi
description: Persistent volumes for a Kubernetes cluster whose nodes are Rempart instances
type: application
version: 0.6.0
appVersion: "0.6.0"
kubeVersion: ">=1.34.0-0"
