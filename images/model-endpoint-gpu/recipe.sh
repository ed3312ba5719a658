# Recipe for "model-endpoint-gpu": "model-endpoint" with llama.cpp's Vulkan backend, and with the kernel, firmware and Mesa drivers
# of Debian 13, because those of Debian 12 predate most cards in use. Sourced by images/build.
# shellcheck shell=bash

# Only its functions for the packages of another release are used.
# shellcheck source=../debian/recipe.sh
. "$HERE/debian/recipe.sh"
RELEASE=trixie
COMPONENTS="main non-free-firmware"
PACKAGES=(linux-image-amd64 kmod util-linux mesa-vulkan-drivers libvulkan1 firmware-{amd,intel,nvidia}-graphics)

VULKAN=ON
# shellcheck source=../model-endpoint/recipe.sh
. "$HERE/model-endpoint/recipe.sh"
[[ "${LIBRARIES[*]}" == *libvulkan.so* ]] ||
    fail "$ENGINE has no Vulkan backend. Name a source tree of llama.cpp: make endpoint-image GPU=1 ENGINE=DIRECTORY"

INPUT_FILES+=(model-endpoint debian/recipe.sh)
INPUT_PACKAGES+=(mmdebstrap ovmf)
TRIAL_OPTIONS=(--gpu)
GPU_MODULES=(amdgpu i915 xe nouveau)
# Without its firmware, an NVIDIA card before the Ada generation stays at its lowest clock rate.
CMDLINE+=" nouveau.config=NvGspRm=1"

resolve_inputs() {
    guest_packages
    packages | grep . || fail "apt cannot resolve these packages of Debian 13: ${PACKAGES[*]}" "Check the network, then run this again."
}

make_image() {
    local work=$1
    fetch_packages "$work" "$(guest_packages)"
    sources >"$work/sources.list"
    mmdebstrap --quiet --variant=extract --include="${PACKAGES[*]}" "$RELEASE" "$work/drivers" "$work/sources.list" </dev/null
    mkdir -p "$work/debian/lib"
    mv "$work/drivers/boot" "$work/debian/"
    mv "$work/drivers/usr/lib/modules" "$work/debian/lib/"
    assemble_image "$work"
}

add_drivers() {
    local work=$1 tree=$2 release module library
    (cd "$work/drivers" && cp -al --parents usr/{bin/kmod,lib64,lib/{firmware,x86_64-linux-gnu},share/{vulkan,libdrm,drirc.d}} "$tree/")
    release=$(basename "$work"/debian/lib/modules/*)
    modprobe -d "$work/debian" -S "$release" --show-depends --all "${GPU_MODULES[@]}" | awk '$1 == "insmod" { print $2 }' |
        while read -r module; do install -D -m 0644 "$module" "$tree/usr${module#"$work/debian"}"; done
    cp "$work/debian/lib/modules/$release"/modules.* "$tree/usr/lib/modules/$release/"
    depmod -b "$tree/usr" "$release"
    install "$HERE/model-endpoint-gpu/load-gpu-drivers" "$tree/bin/"
    # Mesa needs the newer release's C and C++ libraries, which the engine can use too.
    for library in "$tree"/lib/*; do
        [[ ! -e "$tree/usr/lib/x86_64-linux-gnu/${library##*/}" ]] || rm "$library"
    done
}
