# Recipe for "signed": "tiny" with Debian's signed boot loaders. It stands in for Windows in tests. Sourced by images/build.
# shellcheck shell=bash

# shellcheck source=images/tiny/recipe.sh
. "$HERE/tiny/recipe.sh"

INPUT_FILES=(tiny)
KERNEL_META_PACKAGE="linux-image-amd64"
GUEST_PACKAGES+=(shim-signed grub-efi-amd64-signed tpm2-tools libtss2-{esys-3.0.2-0,mu0,rc0,sys1,tctildr0,tcti-device0})
MODULES+=(ahci sr_mod sd_mod e1000e)
ESP_MIB=40
DISK_MIB=$((1 + ESP_MIB + COUNTER_MIB))

eval "make_unsigned_esp() $(declare -f make_esp | tail -n +2)"

make_esp() {
    local work=$1 esp=$1/esp.img
    make_unsigned_esp "$work"
    mmd -i "$esp" ::/EFI/debian
    mcopy -o -i "$esp" "$work/debian/usr/lib/shim/shimx64.efi.signed" ::/EFI/BOOT/BOOTX64.EFI
    mcopy -i "$esp" "$work/debian/usr/lib/grub/x86_64-efi-signed/grubx64.efi.signed" ::/EFI/BOOT/grubx64.efi
    grep -v serial "$work/grub-uefi.cfg" | mcopy -i "$esp" - ::/EFI/debian/grub.cfg
}

make_image() {
    local work=$1 inputs=$2 device_library=usr/lib/x86_64-linux-gnu/libtss2-tcti-device.so.0
    fetch_packages "$work" "$inputs"
    install -D -m 0755 -t "$work/root/bin" "$HERE"/signed/tiny-*
    install_program "$work" "$work/root" "$work/debian/usr/bin/tpm2"
    install -D "$work/debian/$device_library" "$work/root/$device_library"
    assemble_image "$work"
}
