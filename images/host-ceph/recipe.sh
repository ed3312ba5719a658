# Recipe for "host-ceph": the "host" image plus Ceph's client, which the agent's package only suggests. Sourced by images/build.
# shellcheck shell=bash

# shellcheck source=../host/recipe.sh
. "$HERE/host/recipe.sh"
PACKAGES+=(ceph-common qemu-block-extra)
