# A cluster whose nodes run in namespaces (scripts/kubernetes-node), with the images of images/kubernetes-node.
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
bootstrapTokens: [{ token: abcdef.0123456789abcdef }]
nodeRegistration: { imagePullPolicy: Never, taints: [] }
skipPhases: [preflight]
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: v1.34.3
imageRepository: images.invalid
etcd: { local: { imageTag: v1.34.3 } }
dns: { imageTag: v1.34.3 }
networking: { podSubnet: 10.244.0.0/16 }
# The guests of the cloud controller's test serve on port 80.
apiServer:
  extraArgs: [{ name: service-node-port-range, value: 80-32767 }]
# On a busy server, these two would lose their leases and exit.
controllerManager:
  extraArgs: [{ name: leader-elect, value: "false" }, { name: allocate-node-cidrs, value: "false" }]
scheduler:
  extraArgs: [{ name: leader-elect, value: "false" }]
---
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
featureGates: { KubeletInUserNamespace: true }
cgroupDriver: cgroupfs
cgroupsPerQOS: false
enforceNodeAllocatable: [none]
failSwapOn: false
# The server's disk is shared, and the images cannot be pulled again.
evictionHard: { nodefs.available: 0%, imagefs.available: 0% }
imageGCHighThresholdPercent: 100
resolvConf: /etc/resolv.conf
---
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
mode: nftables
# The size of the connection table belongs to the server.
conntrack: { maxPerCore: 0, tcpEstablishedTimeout: 0s, tcpCloseWaitTimeout: 0s }
