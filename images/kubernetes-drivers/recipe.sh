# Recipe for "kubernetes-drivers": the container image of the charts helm/csi and helm/cloud-controller. Sourced by images/build.
#
#   REMPART_KUBERNETES   rempart-kubernetes; by default from PATH
# shellcheck shell=bash

# shellcheck source=../container/archive.sh
. "$HERE/container/archive.sh"

# These tools create file systems that Debian 12's kernel can mount.
PACKAGES=(ca-certificates e2fsprogs mount xfsprogs)
DRIVERS=$(locate_program REMPART_KUBERNETES rempart-kubernetes drivers-image)
INPUT_FILES+=("$DRIVERS")

make_image() {
    make_program_image "$1" "$2" "$DRIVERS" rempart-kubernetes 10001:10001
}
