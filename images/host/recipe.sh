# Recipe for "host": the "debian" image plus the dependencies of agent and controller, in Debian's default configuration.
# Used by the package tests (tests/tests/installed.rs). Sourced by images/build.
# shellcheck shell=bash

# shellcheck source=../debian/recipe.sh
. "$HERE/debian/recipe.sh"
PACKAGES+=(
    apparmor libvirt-daemon-system libvirt-clients
    qemu-system-x86 qemu-utils ovmf nftables haproxy swtpm swtpm-tools wireguard-tools xorriso
    postgresql-15 tpm2-tools
    # For a storage pool that the servers share.
    nfs-kernel-server
    # Binds GPUs to vfio-pci.
    driverctl
)
# Space for nested guests.
SPARE_MIB=1500

eval "resolved_of_debian() $(declare -f resolve_inputs | tail -n +2)"

resolve_inputs() {
    resolved_of_debian
    find "$HERE/debian" -type f -print0 | sort -z | xargs -0 sha256sum
}
