# Recipe for "tiny": one disk with Debian's cloud kernel and an initramfs of busybox and a few programs. Sourced by
# images/build, which provides fail, write_at and the cache. Requires root only for apt-get update.
# shellcheck shell=bash

KERNEL_META_PACKAGE="linux-image-cloud-amd64"
# Downloaded like the kernel, so that they need not be installed on the build system.
GUEST_PACKAGES=(dropbear-bin dhcpcd-base qemu-guest-agent libtomcrypt1 libtommath1 libgmp10 libcrypt1 zlib1g)
# Packages that affect the image; their versions are part of the cache key.
INPUT_PACKAGES=(busybox-static jq libjq1 libonig5 libc6 grub-common grub-pc-bin grub-efi-amd64-bin
    mtools dosfstools cpio xz-utils zstd kmod fdisk qemu-utils)

# Required kernel modules that are not built in. Their dependencies are added automatically.
MODULES=(virtio_pci virtio_blk virtio_net virtio_console virtio_balloon virtio-rng button evdev
    vfat nls_cp437 nls_ascii nls_iso8859-1 nls_utf8 isofs efivarfs)

# Skip the kernel's crypto self-tests, which take over a third of its boot time under emulation.
CMDLINE="console=ttyS0 quiet panic=10 cryptomgr.notests no_timer_check"

ESP_MIB=28     # kernel and initramfs, for both GRUBs
COUNTER_MIB=1  # last partition: the boot counter, raw text
DISK_MIB=$((1 + ESP_MIB + COUNTER_MIB))
CONVERT_OPTIONS=() # for qemu-img, in recipes that build on this one

# --- inputs -------------------------------------------------------------------------------------------------------

# Prints the kernel package as "name=version", or nothing if apt does not find one.
kernel_package() {
    # Restore Debian's defaults, which container images disable. Without them, every apt call spends seconds reading lists.
    local cache=(-o Dir::Cache::pkgcache=pkgcache.bin -o Dir::Cache::srcpkgcache=srcpkgcache.bin)
    { apt-cache "${cache[@]}" show --no-all-versions "$KERNEL_META_PACKAGE" 2>/dev/null || true; } |
        sed -nE 's/^Depends: ([^ ,]+) \(= ([^)]+)\).*/\1=\2/p'
}

# Prints the guest's packages as "name=version".
guest_packages() {
    apt-cache show --no-all-versions "${GUEST_PACKAGES[@]}" |
        awk '$1 == "Package:" { name = $2 } $1 == "Version:" { print name "=" $2 }'
}

# Prints the image's contents with versions.
resolve_inputs() {
    local kernel
    kernel=$(kernel_package)
    if [[ -z "$kernel" ]]; then
        apt-get -qq update >&2 || fail "apt knows no $KERNEL_META_PACKAGE and 'apt-get update' failed." \
            "Check the network and /etc/apt/sources.list*, then run this again."
        kernel=$(kernel_package)
    fi
    [[ -n "$kernel" ]] || fail "apt knows no package $KERNEL_META_PACKAGE." \
        "This needs Debian 12's main section for amd64 in /etc/apt/sources.list*."
    printf '%s\n' "$kernel"
    guest_packages
}

# --- kernel and initramfs -----------------------------------------------------------------------------------------

# Unpacks all downloads into WORK/debian.
fetch_packages() {
    local work=$1 inputs=$2 package
    mkdir -p "$work/deb" "$work/debian"
    # The mirror may have replaced a listed version: refresh the package lists once.
    # shellcheck disable=SC2086
    if ! (cd "$work/deb" && apt-get -qq download $inputs 2>"$work/apt.log"); then
        apt-get -qq update >&2 || true
        inputs=$(resolve_inputs)
        (cd "$work/deb" && apt-get -qq download $inputs 2>"$work/apt.log") ||
            fail "could not download ${inputs//$'\n'/ }: $(tail -n 1 "$work/apt.log")" "Check the network, then run this again."
    fi
    for package in "$work"/deb/*.deb; do dpkg-deb -x "$package" "$work/debian"; done
}

# Copies the modules and their dependencies, and lists them in load order.
install_modules() {
    local work=$1 root=$2 release module
    release=$(basename "$work"/debian/lib/modules/*)
    depmod -b "$work/debian" "$release"
    mkdir -p "$root/modules"
    for module in "${MODULES[@]}"; do
        modprobe -d "$work/debian" -S "$release" --show-depends "$module"
    done | awk '$1 == "insmod" && !seen[$2]++ { print $2 }' >"$work/modules"
    while read -r module; do
        xz -dcf "$module" >"$root/modules/$(basename "$module" .xz)"
        basename "$module" .xz
    done <"$work/modules" >"$root/modules/order"
}

# Copies a program with its libraries and loader, at the paths that the loader searches. Downloaded libraries take
# precedence over those of the build system.
install_program() {
    local work=$1 root=$2 program=$3 file
    cp "$program" "$root/bin/"
    LD_LIBRARY_PATH=$work/debian/usr/lib/x86_64-linux-gnu:$work/debian/lib/x86_64-linux-gnu ldd "$program" |
        awk '/ => \// { print $3 } $1 ~ /^\// { print $1 }' | while read -r file; do
        install -D -m 0755 "$file" "$root/${file#"$work/debian"}"
    done
}

install_busybox() {
    local root=$1 applet
    cp /bin/busybox "$root/bin/busybox"
    /bin/busybox --list | while read -r applet; do
        [[ "$applet" == busybox || -e "$root/bin/$applet" ]] || ln -s busybox "$root/bin/$applet"
    done
}

make_initramfs() {
    local work=$1 root=$1/root program
    mkdir -p "$root"/{bin,dev,etc,proc,run,sys,tmp,var/lib/dhcpcd}
    install_modules "$work" "$root"
    for program in /usr/bin/jq "$work"/debian/usr/{sbin/dropbear,bin/dropbearkey,sbin/dhcpcd,sbin/qemu-ga}; do
        install_program "$work" "$root" "$program"
    done
    install -m 0755 "$HERE/tiny/init" "$root/init"
    install -m 0755 "$HERE"/tiny/tiny-* "$root/bin/"
    echo 'root:*:0:0:root:/root:/bin/sh' >"$root/etc/passwd"
    install -m 0644 "$HERE/tiny/seed.jq" "$root/seed.jq"
    install_busybox "$root"
    # Reproducible output: fixed times, order, owners and inode numbers.
    find "$root" -exec touch -h -d "@$SOURCE_DATE_EPOCH" {} +
    (cd "$root" && find . -print0 | sort -z | cpio --quiet -o -0 -H newc --reproducible -R 0:0) |
        zstd -q -19 -o "$work/initrd"
}

# --- the disk -----------------------------------------------------------------------------------------------------

grub_config() {
    local linux=$1 initrd=$2
    sed "/^#/d; s|@LINUX@|$linux|; s|@INITRD@|$initrd|; s|@CMDLINE@|$CMDLINE|" "$HERE/tiny/grub.cfg"
}

# The EFI system partition. UEFI starts EFI/BOOT/BOOTX64.EFI; the GRUB in the MBR gap reads the same two files.
make_esp() {
    local work=$1 esp=$1/esp.img
    grub_config linux initrd >"$work/grub-uefi.cfg"
    grub-mkimage -O x86_64-efi -c "$work/grub-uefi.cfg" -p /grub -o "$work/bootx64.efi" \
        part_msdos fat terminal serial linux
    truncate -s "${ESP_MIB}M" "$esp"
    mkfs.vfat --invariant -n TINY "$esp" >/dev/null
    touch -d "@$SOURCE_DATE_EPOCH" "$work/bootx64.efi" "$work/initrd"
    mmd -i "$esp" ::/EFI ::/EFI/BOOT
    mcopy -m -i "$esp" "$work/bootx64.efi" ::/EFI/BOOT/BOOTX64.EFI
    mcopy -m -i "$esp" "$work"/debian/boot/vmlinuz-* ::/vmlinuz
    mcopy -m -i "$esp" "$work/initrd" ::/initrd
}

# An MBR partition table: both firmwares support it, and the BIOS GRUB fits in the gap before the first partition.
make_disk() {
    local work=$1 disk=$1/disk.img counter_start
    counter_start=$(((1 + ESP_MIB) * SECTORS_PER_MIB))
    truncate -s "${DISK_MIB}M" "$disk"
    sfdisk --quiet --no-reread --no-tell-kernel "$disk" <<TABLE
label: dos
label-id: 0x72656d70
start=$SECTORS_PER_MIB, size=$((ESP_MIB * SECTORS_PER_MIB)), type=ef, bootable
start=$counter_start, size=$((COUNTER_MIB * SECTORS_PER_MIB)), type=da
TABLE
    write_at "$disk" $SECTORS_PER_MIB "$work/esp.img"
    printf 'tiny-boots 0\n' >"$work/counter"
    write_at "$disk" "$counter_start" "$work/counter"
    install_bios_grub "$work" "$disk"
}

# The stock boot.img loads the core image from sector 1, and grub-mkimage records the core image's length in it, so
# installing GRUB takes two copies. The first 440 bytes of sector 0 are code; the rest is the partition table.
install_bios_grub() {
    local work=$1 disk=$2
    # Use the 16-bit boot protocol: the 32-bit one spends 2 s probing for a missing graphics card.
    grub_config linux16 initrd16 >"$work/grub-bios.cfg"
    grub-mkimage -O i386-pc -c "$work/grub-bios.cfg" -p '(,msdos1)/grub' -o "$work/core.img" \
        biosdisk part_msdos fat terminal serial linux16
    (($(stat -c %s "$work/core.img") <= (SECTORS_PER_MIB - 1) * 512)) || fail "GRUB's core image is too large for the MBR gap."
    head -c 440 /usr/lib/grub/i386-pc/boot.img >"$work/boot.img"
    write_at "$disk" 0 "$work/boot.img"
    write_at "$disk" 1 "$work/core.img"
}

make_image() {
    local work=$1 inputs=$2
    fetch_packages "$work" "$inputs"
    assemble_image "$work"
}

assemble_image() {
    local work=$1
    make_initramfs "$work"
    make_esp "$work"
    make_disk "$work"
    qemu-img convert -q "${CONVERT_OPTIONS[@]}" -f raw -O qcow2 -o compat=1.1,cluster_size=65536 "$work/disk.img" "$work/image.qcow2"
}
