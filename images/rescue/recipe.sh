# Recipe for "rescue": an ISO image for BIOS and UEFI that runs Debian from the CD. Sourced by images/build; requires root.
# It never mounts, assembles or activates anything on a tenant's volumes, because each of these can write to them.
# shellcheck shell=bash

# shellcheck source=images/debian/recipe.sh
. "$HERE/debian/recipe.sh"

EXTENSION=iso
INPUT_FILES=(debian)
INPUT_PACKAGES=(mmdebstrap squashfs-tools xorriso mtools cpio kmod busybox-static grub-common grub-efi-amd64-bin grub-pc-bin)

# The cloud kernel has no driver for the SATA drive.
PACKAGES=(
    linux-image-amd64 initramfs-tools zstd
    systemd-sysv dbus udev kmod procps
    openssh-server rsync curl iproute2 iputils-ping systemd-resolved netbase ca-certificates
    fdisk gdisk e2fsprogs xfsprogs btrfs-progs dosfstools ntfs-3g lvm2 mdadm cryptsetup-bin testdisk
    jq less nano vim-tiny
)

customize() {
    local root=$1 rule
    rm -r "$root/etc/cloud" "$root/var/log/journal"
    cp -R "$HERE/rescue/files/." "$root/"
    chroot "$root" systemctl --quiet enable rescue-setup.service
    chroot "$root" systemctl --quiet mask fstrim.timer lvm2-monitor.service
    # A link to /dev/null disables the rule of the same name.
    for rule in "$root"/usr/lib/udev/rules.d/{69-lvm*,*-md-raid-assembly.rules}; do
        [[ -e "$rule" ]] || fail "the udev rule $rule is missing, so automatic activation cannot be turned off."
        ln -s /dev/null "$root/etc/udev/rules.d/${rule##*/}"
    done
    # No instance has this hardware, and its drivers are large.
    rm -r "$root"/usr/lib/modules/*/kernel/{sound,net/wireless,drivers/{gpu/drm/{amd,i915,nouveau,radeon},infiniband,media,net/wireless,staging}}
}

# Debian's live-boot would search all disks for its medium, and replay their journals by mounting them.
make_initramfs() {
    local root=$1/root tree=$1/initramfs modules=("$1"/root/usr/lib/modules/*) module
    install -D /bin/busybox "$tree/bin/busybox"
    install "$HERE/rescue/init" "$tree/init"
    mkdir "$tree"/{cd,dev,lower,memory,modules,root}
    modprobe --dirname "$root" --set-version "${modules[0]##*/}" --show-depends --all ahci sr_mod isofs loop squashfs overlay |
        awk '$1 == "insmod" && !seen[$2]++ { print $2 }' | while read -r module; do
        cp "$module" "$tree/modules/"
        printf '%s\n' "${module##*/}"
    done >"$tree/modules/order"
    (cd "$tree" && find . | cpio --quiet -o -H newc) | gzip >"$1/cd/initrd"
}

make_image() {
    local work=$1 cd=$1/cd
    ((EUID == 0)) || fail "the image 'rescue' needs root: its packages' scripts run in a chroot." "Run it again with sudo."
    make_root "$work"
    customize "$work/root"
    mkdir -p "$cd/boot/grub"
    make_initramfs "$work"
    cp "$work"/root/boot/vmlinuz-* "$cd/vmlinuz"
    mksquashfs "$work/root" "$cd/root.squashfs" -quiet -no-progress -comp zstd -Xcompression-level 9 -e boot >&2
    printf '%s\n' 'insmod all_video' "linux /vmlinuz ${CMDLINE#ro } noresume systemd.gpt_auto=no" 'initrd /initrd' boot >"$cd/boot/grub/grub.cfg"
    grub-mkrescue --fonts= --locales= --themes= -o "$work/image.iso" "$cd" -quiet
}
