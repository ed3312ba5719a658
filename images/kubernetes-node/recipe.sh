# Recipe for "kubernetes-node": the root file system of a Kubernetes node for the tests, which scripts/kubernetes-node runs in
# namespaces. Sourced by images/build.
# shellcheck shell=bash

# shellcheck source=../container/archive.sh
. "$HERE/container/archive.sh"
# shellcheck source=programs.sh
. "$HERE/kubernetes-node/programs.sh"

PACKAGES=("${NODE_PACKAGES[@]}")

make_image() {
    local work=$1
    make_debian_layer "$work" "$2"
    mkdir "$work/root"
    tar --extract --file "$work/debian.tar" --directory "$work/root"
    install_kubernetes "$work" "$work/root"
    tar --create --file "$work/image.tar" --directory "$work/root" .
}
