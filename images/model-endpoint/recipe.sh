# Recipe for "model-endpoint": an appliance with llama.cpp and the model gateway, and without a login. It boots like "tiny", whose
# functions it uses. Sourced by images/build.
#
#   REMPART_ENGINE      llama.cpp: a source tree, an installation, or its llama-server; by default the one in PATH
#   REMPART_GATEWAY     rempart-model-gateway; by default from PATH
#   REMPART_OLDEST_CPU  the CPU model on which the image must work; by default Westmere, the oldest that new guests get
# shellcheck shell=bash

# shellcheck source=../tiny/recipe.sh
. "$HERE/tiny/recipe.sh"
# shellcheck source=engine.sh
. "$HERE/model-endpoint/engine.sh"

VULKAN=${VULKAN:-OFF}
TRIAL_OPTIONS=()
GATEWAY=${REMPART_GATEWAY:-$(command -v rempart-model-gateway || true)}
[[ -f "$GATEWAY" && -x "$GATEWAY" ]] ||
    fail "cannot find rempart-model-gateway. Set REMPART_GATEWAY to its path, or run: make endpoint-image"
GATEWAY=$(realpath "$GATEWAY")
ENGINE=$(locate_engine "${REMPART_ENGINE:-$(command -v llama-server || true)}" "$CACHE")
mapfile -t PLUGINS < <(engine_plugins)
LINKED=$(linked_libraries "$GATEWAY" "$ENGINE" "${PLUGINS[@]}")
mapfile -t LIBRARIES < <(printf '%s\n' "$LINKED" "${PLUGINS[@]}" | grep .)
INPUT_FILES=(tiny "$ENGINE" "$GATEWAY")
mapfile -t -O 3 INPUT_FILES < <(realpath "${LIBRARIES[@]}")

[[ "${PLUGINS[*]}" == *libggml-cpu-* ]] ||
    printf 'images/build: %s\n' "$ENGINE has kernels for only one kind of CPU, so it may be several times slower than it could be." \
        "For production, name a source tree of llama.cpp: make endpoint-image ENGINE=DIRECTORY" >&2

GUEST_PACKAGES=(dhcpcd-base)
INPUT_PACKAGES+=(e2fsprogs util-linux python3 qemu-system-x86)
MODULES=(virtio_pci virtio_blk virtio_net virtio_console virtio-rng button evdev vfat nls_cp437 nls_ascii ext4)
STATE_MIB=64
CONVERT_OPTIONS=(-c -W)

make_initramfs() {
    local work=$1 root=$1/root program
    mkdir -p "$root"/{bin,dev,opt,proc,run,seed,sys,var/lib/dhcpcd}
    install_modules "$work" "$root"
    for program in "$work/debian/usr/sbin/dhcpcd" /usr/bin/{addpart,setpriv,unshare}; do
        install_program "$work" "$root" "$program"
    done
    cp -R "$HERE/model-endpoint/files/." "$root/"
    install_busybox "$root"
    ln -s bin/busybox "$root/init"
    (cd "$root" && find . -print0 | sort -z | cpio --quiet -o -0 -H newc -R 0:0) | zstd -q -o "$work/initrd"
}

add_drivers() { :; } # WORK TREE

# The programs are on a partition, so that only the pages in use take up memory. It also holds the token counts.
make_programs_partition() {
    local work=$1 tree=$1/opt library name
    install -D "$ENGINE" "$tree/bin/llama-server"
    install "$GATEWAY" "$tree/bin/rempart-model-gateway"
    mkdir "$tree/lib"
    for library in "${LIBRARIES[@]}"; do
        # A library with several names must stay one file, or it would be loaded twice.
        name=$(basename "$(realpath "$library")")
        [[ -e "$tree/lib/$name" ]] || install "$library" "$tree/lib/$name"
        [[ -e "$tree/lib/${library##*/}" ]] || ln -s "$name" "$tree/lib/${library##*/}"
        # The engine looks for its backends beside itself.
        [[ "$name" != libggml-*.so ]] || ln -sf "../lib/$name" "$tree/bin/"
    done
    add_drivers "$work" "$tree"
    PROGRAMS_MIB=$(($(du -sm --apparent-size "$tree" | cut -f 1) * 21 / 20 + STATE_MIB))
    mke2fs -q -t ext4 -O ^metadata_csum -L endpoint -m 0 -d "$tree" "$work/programs.img" "${PROGRAMS_MIB}M" >/dev/null
}

make_disk() {
    local work=$1 disk=$1/disk.img start=$(((1 + ESP_MIB) * SECTORS_PER_MIB))
    make_programs_partition "$work"
    truncate -s "$((1 + ESP_MIB + PROGRAMS_MIB))M" "$disk"
    printf '%s\n' "start=$SECTORS_PER_MIB, size=$((ESP_MIB * SECTORS_PER_MIB)), type=ef, bootable" "start=$start, type=83" |
        sfdisk --quiet --no-reread --no-tell-kernel "$disk"
    write_at "$disk" "$SECTORS_PER_MIB" "$work/esp.img"
    dd if="$work/programs.img" of="$disk" bs=1M seek=$((1 + ESP_MIB)) conv=notrunc,sparse status=none
    install_bios_grub "$work" "$disk"
}

check_image() {
    local work=$1
    python3 "$HERE/model-endpoint/trial.py" "$work" "${REMPART_OLDEST_CPU:-Westmere}" "${TRIAL_OPTIONS[@]}" ||
        fail "the image was not published, because it did not serve a test model." \
            "It had $ENGINE and these libraries: $(cd "$work/opt/lib" && echo *)"
}
