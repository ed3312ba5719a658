# Recipe for "ignition": "tiny" with Ignition and a watchdog driver. It stands in for Fedora CoreOS and Flatcar in tests. Sourced by
# images/build.
# shellcheck shell=bash

# shellcheck source=images/tiny/recipe.sh
. "$HERE/tiny/recipe.sh"

INPUT_FILES=(tiny signed)
# The cloud kernel lacks the driver for the watchdog.
KERNEL_META_PACKAGE="linux-image-amd64"
GUEST_PACKAGES+=(ignition libblkid1)
MODULES+=(i6300esb)
ESP_MIB=40
DISK_MIB=$((1 + ESP_MIB + COUNTER_MIB))

make_image() {
    local work=$1 inputs=$2
    fetch_packages "$work" "$inputs"
    install -D -m 0755 -t "$work/root/bin" "$HERE/signed/tiny-config-drive" "$HERE/ignition/tiny-ignition"
    install_program "$work" "$work/root" "$work/debian/usr/lib/dracut/modules.d/30ignition/ignition"
    assemble_image "$work"
}
