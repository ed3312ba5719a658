# Installs Kubernetes into a root file system, and makes its container images, because the tests reach no registry. The programs are
# those of `scripts/test-tools kubernetes`. Sourced by recipes, after container/archive.sh.
# shellcheck shell=bash

RELEASE=trixie
NODE_PACKAGES=(containerd runc containernetworking-plugins etcd-server busybox nftables iptables iproute2 procps)
KUBERNETES=$(dirname "$(locate_program REMPART_KUBEADM kubeadm "soak PART=kubernetes-chart")")
INPUT_FILES+=("$KUBERNETES/kubeadm" kubernetes-node)

# Copies programs of ROOT into the directory LAYER, with their libraries, and writes LAYER.tar.
copy_with_libraries() { # ROOT LAYER PROGRAM...
    local root=$1 layer=$2 program library
    mkdir -p "$layer"
    for program in "${@:3}"; do
        install -D "$root$program" "$layer/usr/local/bin/${program##*/}"
        # ldd fails for a static program, which needs nothing.
        for library in $(chroot "$root" ldd "$program" 2>/dev/null | grep -o '/[^ ]*' || true); do
            mkdir -p "$layer${library%/*}"
            chroot "$root" cat "$library" >"$layer$library"
            chmod 0755 "$layer$library"
        done
    done
    make_layer "$layer"
}

# Installs the programs of a node, and writes ROOT/usr/share/kubernetes/images.tar with the images of a cluster.
# They have the names that kubeadm expects, in the repository images.invalid.
install_kubernetes() { # WORK ROOT
    local work=$1 root=$2 program version applet
    cp -R "$HERE/kubernetes-node/files/." "$root/"
    install "$KUBERNETES"/{kubeadm,kubelet} "$root/usr/local/bin/"
    version=$("$KUBERNETES/kubeadm" version --output short)

    mkdir -p "$work"/base/{bin,etc,tmp}
    for applet in $(chroot "$root" busybox --list); do
        ln -s /usr/local/bin/busybox "$work/base/bin/$applet"
    done
    # Without this file, nft lists protocols as numbers. kube-proxy then takes its own entries for stale ones, and deletes them.
    printf '%s\n' 'tcp 6' 'udp 17' 'sctp 132' >"$work/base/etc/protocols"
    copy_with_libraries "$root" "$work/base" /usr/bin/busybox /usr/sbin/nft
    add_image "$work/images" images.invalid/pause:3.10.1 '{"Entrypoint": ["sh", "-c", "trap exit TERM; sleep inf & wait"]}' "$work/base.tar"

    for program in etcd kube-{apiserver,controller-manager,scheduler,proxy} coredns; do
        install -D "$([[ -e "$KUBERNETES/$program" ]] && echo "$KUBERNETES/$program" || echo "$root/usr/bin/$program")" "$root/tmp/$program"
        copy_with_libraries "$root" "$work/$program" "/tmp/$program"
        rm "$root/tmp/$program"
        add_image "$work/images" "images.invalid/$program:$version" "{\"Entrypoint\": [\"$program\"]}" "$work/base.tar" "$work/$program.tar"
    done
    # etcd runs only in its container.
    rm -f "$root"/etc/systemd/system/*.wants/etcd.service "$root/usr/bin/etcd"
    finish_archive "$work/images"
    install -D -m 0644 "$work/images.tar" "$root/usr/share/kubernetes/images.tar"
}
