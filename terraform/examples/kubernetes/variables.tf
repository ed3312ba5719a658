variable "name" {
  description = "The name of the cluster and of its workspace."
  type        = string
}

variable "image" {
  description = "A Debian 13 image with cloud-init."
  default     = "debian-13"
}

variable "package_repository" {
  description = "The URL of the Kubernetes project's apt repository for one minor version. Not used if the image has kubeadm."
  type        = string
}

variable "workers" {
  default = 2

  validation {
    condition     = contains(range(1, 151), var.workers)
    error_message = "The subnet has addresses for 1 to 150 workers."
  }
}

variable "zone" {
  default = "a"
}

variable "instance_sku" {
  description = "The size of all nodes. kubeadm needs 2 vCPUs and 2 GB."
  default     = "ds"
}

variable "storage_sku" {
  default = "le500"
}

variable "disk_gb" {
  default = 20
}

variable "ssh_keys" {
  type = list(string)
}

variable "admin_networks" {
  description = "The CIDR blocks that may reach SSH and the API server of the control plane."
  type        = list(string)

  validation {
    condition     = length(var.admin_networks) > 0
    error_message = "Name at least one block. A rule without any would admit the whole internet."
  }
}

variable "join_token" {
  description = "The bootstrap token with which workers join. It is valid for an hour."
  type        = string
  sensitive   = true

  validation {
    condition     = can(regex("^[a-z0-9]{6}\\.[a-z0-9]{16}$", var.join_token))
    error_message = "A token has 6 and 16 lower-case letters or digits, with a dot between them."
  }
}

variable "public_keys" {
  description = "The Ed25519 public keys of the two drivers, in base64url."
  type        = object({ csi = string, cloud = string })
}

variable "cluster_configuration" {
  description = "Further fields of kubeadm's ClusterConfiguration, such as imageRepository."
  type        = any
  default     = {}
}
