# Recipe for "controller": the container image of the Helm chart, with the controller, its Postgres and the web console. Sourced by
# images/build.
#
#   REMPART_CONTROLLER   rempart-controller; by default from PATH
#   REMPART_WEB_DIR      the output of scripts/web; by default target/web
# shellcheck shell=bash

# shellcheck source=../container/archive.sh
. "$HERE/container/archive.sh"

# The volumes of existing pods hold databases of this major version.
PACKAGES=(ca-certificates openssl postgresql-15)
CONTROLLER=$(locate_program REMPART_CONTROLLER rempart-controller controller-image)
WEB=$(realpath -m "${REMPART_WEB_DIR:-${CARGO_TARGET_DIR:-$HERE/../target}/web}")
[[ -f "$WEB/index.html" ]] || fail "the web console is not in $WEB. Build it: make web"
INPUT_FILES+=("$CONTROLLER" "$WEB")

make_image() {
    local work=$1
    mkdir -p "$work/rempart/usr/share/rempart"
    cp -R "$WEB" "$work/rempart/usr/share/rempart/web"
    make_program_image "$work" "$2" "$CONTROLLER" rempart-controller 10001:10001
}
