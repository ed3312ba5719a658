# Recipe for "debian": the build system's Debian release with cloud-init and SSH, bootable with UEFI and BIOS.
# Sourced by images/build. Requires root, because maintainer scripts run in a chroot (mmdebstrap).
# shellcheck shell=bash

INPUT_PACKAGES=(mmdebstrap e2fsprogs mtools dosfstools fdisk grub-common grub-efi-amd64-bin grub-pc-bin qemu-utils)

# The Debian release defaults to that of the build system; other recipes can override it.
THIS_RELEASE=$(. /etc/os-release && printf '%s' "$VERSION_CODENAME")
RELEASE=$THIS_RELEASE
COMPONENTS=main

# Packages in addition to Debian's minimal base; apt adds their dependencies.
PACKAGES=(
    linux-image-cloud-amd64 initramfs-tools zstd e2fsprogs
    systemd-sysv dbus udev kmod procps
    cloud-init cloud-guest-utils fdisk
    openssh-server sudo
    iproute2 iputils-ping systemd-resolved netbase ca-certificates
    less nano
)

# In Rempart the boot disk comes first, but the file system is identified by UUID so that the image also boots from
# other buses. The kernel's crypto self-tests take a second under emulation.
CMDLINE="ro console=tty0 console=ttyS0,115200 quiet cryptomgr.notests no_timer_check"

BIOS_MIB=1  # GRUB's core image for BIOS
ESP_MIB=4   # GRUB for UEFI
SPARE_MIB=300

# --- inputs -------------------------------------------------------------------------------------------------------

# Prints the build system's Debian sources for the image's release in one-line format, whatever their format in /etc/apt.
sources() {
    apt-get indextargets --format '$(ORIGIN) $(CODENAME) $(REPO_URI) $(RELEASE)' 'Created-By: Packages' \
        'Architecture: amd64' 2>/dev/null |
        awk -v this="$THIS_RELEASE" -v wanted="$RELEASE" -v components="$COMPONENTS" \
            '$1 == "Debian" && ($2 == this || index($2, this "-") == 1) &&
            $2 !~ /-backports/ { sub("^" this, wanted, $4); print "deb [arch=amd64]", $3, $4, components }' | sort -u
}

# For a different release than the build system's, apt uses temporary package lists.
apt_of_release() {
    local state
    if [[ "$RELEASE" == "$THIS_RELEASE" ]]; then
        apt-get "$@"
        return
    fi
    state=$(mktemp -d)
    sources >"$state/sources.list"
    mkdir "$state/none"
    printf '%s "%s";\n' Dir::State "$state" Dir::Cache "$state" Dir::Etc::SourceList "$state/sources.list" \
        Dir::Etc::SourceParts "$state/none" APT::Sandbox::User root >"$state/apt.conf"
    APT_CONFIG=$state/apt.conf apt-get -qq update >&2 && APT_CONFIG=$state/apt.conf apt-get "$@"
    rm -rf "$state"
}

# Prints every package of the image as "name=version", as apt resolves it for an empty system.
packages() {
    apt_of_release -s -o Dir::State::status=/dev/null -o APT::Default-Release= --no-install-recommends install \
        "${PACKAGES[@]}" '?essential' '?priority(required)' 2>/dev/null |
        sed -nE 's/^Inst ([^ ]+) \(([^ ]+) .*/\1=\2/p' | sort
}

resolve_inputs() {
    local resolved
    resolved=$(packages)
    if [[ -z "$resolved" || -z "$(sources)" ]]; then
        apt-get -qq update >&2 || fail "apt has no package lists and 'apt-get update' failed." \
            "Check the network and /etc/apt/sources.list*, then run this again."
        resolved=$(packages)
    fi
    [[ -n "$resolved" ]] || fail "apt cannot resolve the packages of the image: ${PACKAGES[*]}" \
        "This needs Debian's main section for amd64 in /etc/apt/sources.list*."
    printf '%s\n' "$resolved"
}

# --- the root file system -----------------------------------------------------------------------------------------

make_root() {
    local work=$1 list
    list=$(IFS=,; printf '%s' "${PACKAGES[*]}")
    sources >"$work/sources.list"
    # Keep the timestamps: Python validates its bytecode caches by the source's mtime.
    env -u SOURCE_DATE_EPOCH mmdebstrap --quiet --mode=root --variant=minbase --include="$list" \
        --setup-hook="$HERE/debian/prepare \"\$1\"" --customize-hook="$HERE/debian/customize \"\$1\"" \
        "$RELEASE" "$work/root" "$work/sources.list" \
        >"$work/mmdebstrap.log" 2>&1 </dev/null ||
        fail "mmdebstrap failed; the end of $work/mmdebstrap.log:" "$(tail -n 15 "$work/mmdebstrap.log")"
}

# Creates an ext4 file system from the directory without mounting it. It supports online growth to any size.
make_root_partition() {
    local work=$1 uuid=$2 used_mib
    printf 'UUID=%s / ext4 defaults,errors=remount-ro 0 1\n' "$uuid" >"$work/root/etc/fstab"
    mkdir -p "$work/root/boot/grub"
    sed "s|@UUID@|$uuid|; s|@CMDLINE@|$CMDLINE|" "$HERE/debian/grub.cfg" >"$work/root/boot/grub/grub.cfg"
    used_mib=$(du -sm --apparent-size "$work/root" | cut -f 1)
    ROOT_MIB=$((used_mib * 11 / 10 + SPARE_MIB))
    truncate -s "${ROOT_MIB}M" "$work/root.img"
    mke2fs -q -t ext4 -L debian -U "$uuid" -m 1 -J size=16 -E assume_storage_prezeroed=1 -d "$work/root" "$work/root.img"
}

# --- the disk -----------------------------------------------------------------------------------------------------

# Both GRUBs find the root on their own disk and load its /boot/grub/grub.cfg.
GRUB_MODULES=(part_gpt ext2 linux normal configfile regexp test echo serial terminal gzio sleep ls cat)

make_esp() {
    local work=$1 esp=$1/esp.img
    grub-mkimage -O x86_64-efi -c "$HERE/debian/grub-early.cfg" -p /boot/grub -o "$work/bootx64.efi" \
        "${GRUB_MODULES[@]}" fat efi_gop all_video
    truncate -s "${ESP_MIB}M" "$esp"
    mkfs.vfat -n ESP "$esp" >/dev/null
    mmd -i "$esp" ::/EFI ::/EFI/BOOT
    mcopy -i "$esp" "$work/bootx64.efi" ::/EFI/BOOT/BOOTX64.EFI
}

# GPT lets the root partition grow beyond 2 TiB; it comes last so that it can grow at all.
make_disk() {
    local work=$1 disk=$1/disk.img bios esp root
    bios=$SECTORS_PER_MIB
    esp=$((bios + BIOS_MIB * SECTORS_PER_MIB))
    root=$((esp + ESP_MIB * SECTORS_PER_MIB))
    truncate -s $((1 + BIOS_MIB + ESP_MIB + ROOT_MIB + 1))M "$disk"
    sfdisk --quiet --no-reread --no-tell-kernel "$disk" <<TABLE
label: gpt
start=$bios, size=$((BIOS_MIB * SECTORS_PER_MIB)), type=21686148-6449-6E6F-744E-656564454649, name=bios
start=$esp, size=$((ESP_MIB * SECTORS_PER_MIB)), type=U, name=esp
start=$root, size=$((ROOT_MIB * SECTORS_PER_MIB)), type=4F68BCE3-E8CD-4DB1-96E7-FBCAF984B709, name=root
TABLE
    write_at "$disk" "$esp" "$work/esp.img"
    write_at "$disk" "$root" "$work/root.img"
    install_bios_grub "$work" "$disk" "$bios"
}

# Replaces grub-bios-setup, which needs a block device. Writes the core image's sector into boot.img (at 0x5c), and into
# the next-to-last entry of the core image's first sector, which locates the rest of it.
install_bios_grub() {
    local work=$1 disk=$2 sector=$3
    grub-mkimage -O i386-pc -c "$HERE/debian/grub-early.cfg" -p /boot/grub -o "$work/core.img" \
        "${GRUB_MODULES[@]}" biosdisk
    (($(stat -c %s "$work/core.img") <= BIOS_MIB << 20)) || fail "GRUB's core image is larger than its partition."
    head -c 440 /usr/lib/grub/i386-pc/boot.img >"$work/boot.img"
    little_endian "$sector" | dd of="$work/boot.img" bs=1 seek=$((0x5c)) conv=notrunc status=none
    little_endian $((sector + 1)) | dd of="$work/core.img" bs=1 seek=$((512 - 12)) conv=notrunc status=none
    write_at "$disk" 0 "$work/boot.img"
    write_at "$disk" "$sector" "$work/core.img"
}

# Prints a number as eight little-endian bytes.
little_endian() {
    local number=$1 byte
    for byte in 1 2 3 4 5 6 7 8; do
        printf '%b' "\\x$(printf '%02x' $((number & 255)))"
        number=$((number >> 8))
    done
}

make_image() {
    local work=$1
    ((EUID == 0)) || fail "the image 'debian' needs root: its packages' scripts run in a chroot." "Run it again with sudo."
    make_root "$work"
    make_root_partition "$work" "$(</proc/sys/kernel/random/uuid)"
    make_esp "$work"
    make_disk "$work"
    rm -rf "$work/root"
    qemu-img convert -q -c -f raw -O qcow2 -o compat=1.1,cluster_size=65536 "$work/disk.img" "$work/image.qcow2"
}
