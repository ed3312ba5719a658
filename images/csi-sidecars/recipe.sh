# Recipe for "csi-sidecars": container images for the tests, of the upstream sidecars that `scripts/test-tools csi-sidecars` builds.
# They get the tags that the chart helm/csi expects. Sourced by images/build.
# shellcheck shell=bash

# shellcheck source=../container/archive.sh
. "$HERE/container/archive.sh"

SIDECARS=$(dirname "$(locate_program REMPART_CSI_PROVISIONER csi-provisioner "soak PART=kubernetes-volumes")")
INPUT_FILES+=("$HERE/../tests/csi-sidecars/go.mod")

# Prints each image as NAME:TAG.
resolve_inputs() {
    sed -nE 's/^    (csi-[a-z-]+): (v[0-9.]+)$/\1:\2/p' "$HERE/../helm/csi/values.yaml"
}

make_image() {
    local work=$1 image program
    for image in $2; do
        program=${image%:*}
        install -D "$SIDECARS/$program" "$work/$program/usr/bin/$program"
        make_layer "$work/$program"
        add_image "$work/image" "registry.example/sig-storage/$image" "{\"Entrypoint\": [\"$program\"]}" "$work/$program.tar"
    done
    finish_archive "$work/image"
}
