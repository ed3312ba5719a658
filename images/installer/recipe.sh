# Recipe for "installer": an ISO image for BIOS and UEFI that copies "tiny" to the first disk. Sourced by images/build.
# shellcheck shell=bash

# shellcheck source=images/tiny/recipe.sh
. "$HERE/tiny/recipe.sh"

EXTENSION=iso
INPUT_FILES=(tiny)
INPUT_PACKAGES+=(xorriso)
# The cloud kernel has drivers for neither SATA nor USB.
KERNEL_META_PACKAGE="linux-image-amd64"
GUEST_PACKAGES+=(eject)
MODULES+=(ahci sr_mod sd_mod e1000e xhci_pci usbhid hid_generic)

make_image() {
    local work=$1 inputs=$2 cd=$1/cd
    fetch_packages "$work" "$inputs"
    # The installer and the installed system share one initramfs, and differ in their first process.
    install -D -m 0755 "$HERE/installer/install" "$work/root/bin/install-tiny"
    install_program "$work" "$work/root" "$work/debian/usr/bin/eject"
    assemble_image "$work"
    mkdir -p "$cd/boot/grub"
    cp "$work"/debian/boot/vmlinuz-* "$cd/vmlinuz"
    cp "$work/initrd" "$work/disk.img" "$cd/"
    printf '%s\n' 'insmod all_video' "linux /vmlinuz $CMDLINE rdinit=/bin/install-tiny" 'initrd /initrd' boot >"$cd/boot/grub/grub.cfg"
    grub-mkrescue --fonts= --locales= --themes= -o "$work/image.iso" "$cd" -quiet
}
