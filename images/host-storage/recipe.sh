# Recipe for "host-storage": the "host-13" image plus Ceph's daemons and its object gateway. Sourced by images/build.
# shellcheck shell=bash

# shellcheck source=../host-13/recipe.sh
. "$HERE/host-13/recipe.sh"
PACKAGES+=(ceph-mon ceph-mgr ceph-osd qemu-block-extra radosgw tpm2-tools age jq)
