# Recipe for "model-endpoint": an appliance with llama.cpp and the model gateway, and without a login. It boots like "tiny", whose
# functions it uses. Sourced by images/build.
#
#   REMPART_ENGINE    llama.cpp's llama-server, in the bin directory of its installation; by default from PATH
#   REMPART_GATEWAY   rempart-model-gateway; by default from PATH
# shellcheck shell=bash

# shellcheck source=../tiny/recipe.sh
. "$HERE/tiny/recipe.sh"

find_program() { # PROGRAM VARIABLE
    local path=${!2:-$(command -v "$1" || true)}
    [[ -f "$path" && -x "$path" ]] || fail "cannot find $1. Set $2 to its path, or run: make endpoint-image"
    realpath "$path"
}

ENGINE=$(find_program llama-server REMPART_ENGINE)
GATEWAY=$(find_program rempart-model-gateway REMPART_GATEWAY)
ENGINE_PREFIX=$(dirname "$(dirname "$ENGINE")")

GUEST_PACKAGES=(dhcpcd-base)
INPUT_PACKAGES+=(e2fsprogs util-linux)
MODULES=(virtio_pci virtio_blk virtio_net virtio_console virtio-rng button evdev vfat nls_cp437 nls_ascii ext4)
STATE_MIB=64
CONVERT_OPTIONS=(-c -W)

# Prints the libraries of the engine's own installation that it uses. ldd misses those that it selects for the CPU at run time:
# ggml's backends, and the kernels of Intel's MKL in conda-forge's build.
engine_libraries() {
    ldd "$ENGINE" | awk '/ => \// { print $3 }' | xargs realpath -s | grep "^$ENGINE_PREFIX/lib/" || true
    find "$ENGINE_PREFIX"/{bin,lib} -maxdepth 1 -regextype posix-extended \
        -regex '.*/lib(ggml-.*|mkl_(core|gnu_thread|intel_lp64|(vml_)?(def|cmpt|mc3|avx2|avx512|avx10)))\.so[.0-9]*'
}

mapfile -t ENGINE_LIBRARIES < <(engine_libraries | sort -u)
INPUT_FILES=(tiny "$ENGINE" "$GATEWAY" "${ENGINE_LIBRARIES[@]}")

# Copies the system's libraries that these files need into the initramfs.
install_system_libraries() {
    local root=$1 file
    shift
    ldd "$@" | awk '/ => \// { print $3 } /^\t\// { print $1 }' | sort -u | while read -r file; do
        [[ "$(realpath -s "$file")" == "$ENGINE_PREFIX"/lib/lib* ]] || install -D -m 0755 "$file" "$root/$file"
    done
}

make_initramfs() {
    local work=$1 root=$1/root program
    mkdir -p "$root"/{bin,dev,opt,proc,run,seed,sys,var/lib/dhcpcd}
    install_modules "$work" "$root"
    for program in "$work/debian/usr/sbin/dhcpcd" /usr/bin/{addpart,setpriv,unshare}; do
        install_program "$work" "$root" "$program"
    done
    install_system_libraries "$root" "$GATEWAY" "$ENGINE" "${ENGINE_LIBRARIES[@]}"
    cp -R "$HERE/model-endpoint/files/." "$root/"
    install_busybox "$root"
    ln -s bin/busybox "$root/init"
    (cd "$root" && find . -print0 | sort -z | cpio --quiet -o -0 -H newc -R 0:0) | zstd -q -o "$work/initrd"
}

# The programs are on a partition, so that only the pages in use take up memory. It also holds the token counts.
make_programs_partition() {
    local work=$1 tree=$1/opt library name target
    install -D "$ENGINE" "$tree/bin/llama-server"
    install "$GATEWAY" "$tree/bin/rempart-model-gateway"
    mkdir "$tree/lib"
    for library in "${ENGINE_LIBRARIES[@]}"; do
        # A library with several names must stay one file, or it would be loaded twice.
        name=${library#"$ENGINE_PREFIX"} target=/lib/$(basename "$(realpath "$library")")
        [[ -e "$tree$target" ]] || install "$library" "$tree$target"
        [[ -e "$tree$name" ]] || ln -s "..$target" "$tree$name"
    done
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
