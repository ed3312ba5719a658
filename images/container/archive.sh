# Functions for recipes of container images. They write the archive format of `docker save` without a container engine; containerd,
# Podman, Docker and skopeo all read it. Sourced by those recipes, which set PACKAGES.
# shellcheck shell=bash

# shellcheck source=../debian/recipe.sh
. "$HERE/debian/recipe.sh"

EXTENSION=tar
INPUT_PACKAGES=(mmdebstrap jq binutils)
INPUT_FILES=(container debian/recipe.sh)

# Prints the path of a program: the value of an environment variable, or else the one in PATH.
locate_program() { # VARIABLE NAME MAKE_TARGET
    local program=${!1:-$(command -v "$2" || true)}
    [[ -f "$program" && -x "$program" ]] || fail "cannot find $2. Set $1 to its path, or run: make $3"
    realpath "$program"
}

# Writes WORK/debian.tar, a root file system with PACKAGES. It is kept until a package changes, so that the images of two builds of
# Rempart share this layer, and nodes download it once.
make_debian_layer() { # WORK INPUTS
    local work=$1 kept key
    key=$({ printf '%s\n' "$2" && cat "$HERE"/container/{prepare,customize}; } | sha256sum | cut -c 1-16)
    kept=${work%.work}.$key.layer
    if [[ ! -f "$kept" ]]; then
        sources >"$work/sources.list"
        mmdebstrap --quiet --variant=minbase --include="$(IFS=,; printf '%s' "${PACKAGES[*]}")" \
            --setup-hook="$HERE/container/prepare \"\$1\"" --customize-hook="$HERE/container/customize \"\$1\"" \
            "$RELEASE" "$work/new.tar" "$work/sources.list" >"$work/mmdebstrap.log" 2>&1 </dev/null ||
            fail "mmdebstrap failed; the end of $work/mmdebstrap.log:" "$(tail -n 15 "$work/mmdebstrap.log")"
        rm -f "${work%.work}".*.layer
        mv "$work/new.tar" "$kept"
    fi
    ln "$kept" "$work/debian.tar"
}

# Writes DIRECTORY.tar. The same files give the same bytes.
make_layer() { # DIRECTORY
    tar --create --file "$1.tar" --directory "$1" --sort=name --numeric-owner --owner=0 --group=0 --mode=u=rwX,go=rX \
        --mtime="@$SOURCE_DATE_EPOCH" .
}

# Adds an image to the directory ARCHIVE. CONFIG is the "config" object of the OCI image specification.
add_image() { # ARCHIVE NAME:TAG CONFIG LAYER...
    local archive=$1 name=$2 config=$3 layer digest digests=()
    mkdir -p "$archive"
    for layer in "${@:4}"; do
        digest=$(file_sha256 "$layer")
        digests+=("$digest")
        ln -f "$layer" "$archive/$digest.tar"
    done
    jq -cn --argjson config "$config" --args '{
        architecture: "amd64", os: "linux",
        config: ({Env: ["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"]} + $config),
        rootfs: {type: "layers", diff_ids: [$ARGS.positional[] | "sha256:\(.)"]}
    }' "${digests[@]}" >"$archive/config"
    digest=$(file_sha256 "$archive/config")
    mv "$archive/config" "$archive/$digest.json"
    jq -cn --arg name "$name" --arg config "$digest.json" --args \
        '{Config: $config, RepoTags: [$name], Layers: [$ARGS.positional[] | "\(.).tar"]}' "${digests[@]}" >>"$archive.images"
}

# Writes ARCHIVE.tar with all images that were added.
finish_archive() { # ARCHIVE
    jq -cs . "$1.images" >"$1/manifest.json"
    (cd "$1" && tar --create --sort=name --numeric-owner --owner=0 --group=0 --mtime="@$SOURCE_DATE_EPOCH" -- *) >"$1.tar"
}

# Writes WORK/image.tar: Debian, and a layer with the directory WORK/rempart and PROGRAM, which is the entry point.
make_program_image() { # WORK INPUTS PROGRAM NAME USER
    local work=$1 name=$4 config version
    version=$("$3" --version | awk '{ print $2 }')
    make_debian_layer "$work" "$2"
    mkdir -p "$work/rempart/usr/bin"
    strip --strip-unneeded -o "$work/rempart/usr/bin/$name" "$3"
    make_layer "$work/rempart"
    config=$(jq -cn --arg name "$name" --arg user "$5" --arg version "$version" '{
        User: $user, Entrypoint: ["/usr/bin/\($name)"],
        Labels: {"org.opencontainers.image.version": $version, "org.opencontainers.image.licenses": "EUPL-1.2"}
    }')
    add_image "$work/image" "$name:$version" "$config" "$work/debian.tar" "$work/rempart.tar"
    finish_archive "$work/image"
}
