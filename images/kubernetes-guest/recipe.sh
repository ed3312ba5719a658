# Recipe for "kubernetes-guest": the "debian" image as a Kubernetes node for the tests. Its containerd already has all container
# images, because an emulated guest would take minutes to unpack them. Sourced by images/build, after "kubernetes-drivers" and "csi-sidecars".
# shellcheck shell=bash

# shellcheck source=../container/archive.sh
. "$HERE/container/archive.sh"
# shellcheck source=../kubernetes-node/programs.sh
. "$HERE/kubernetes-node/programs.sh"

EXTENSION=qcow2
PACKAGES+=("${NODE_PACKAGES[@]}")
INPUT_PACKAGES+=(e2fsprogs mtools dosfstools fdisk grub-common grub-efi-amd64-bin grub-pc-bin qemu-utils)
INPUT_FILES+=(debian "$CACHE/kubernetes-drivers.tar.key" "$CACHE/csi-sidecars.tar.key")

make_image() {
    local work=$1 root=$1/root
    make_root "$work"
    install_kubernetes "$work" "$root"
    cp -R "$HERE/kubernetes-guest/files/." "$root/"
    ln -s ../kubelet.service "$root/etc/systemd/system/multi-user.target.wants/"
    cp "$CACHE"/{kubernetes-drivers,csi-sidecars}.tar "$root/usr/share/kubernetes/"
    unshare --mount --net --pid --fork chroot "$root" /bin/sh -e <"$HERE/kubernetes-guest/import-images" >"$work/import.log" 2>&1 ||
        fail "containerd did not import the images:" "$(tail -n 15 "$work/import.log")"
    make_root_partition "$work" "$(</proc/sys/kernel/random/uuid)"
    make_esp "$work"
    make_disk "$work"
    rm -rf "$root"
    qemu-img convert -q -f raw -O qcow2 "$work/disk.img" "$work/image.qcow2"
}
