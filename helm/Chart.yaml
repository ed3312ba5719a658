apiVersion: v2
name: rempart
description: The controllers of a Rempart cloud. Hosts run outside Kubernetes and join them
type: application
version: 0.6.0
appVersion: "0.6.0"
kubeVersion: ">=1.27.0-0"
