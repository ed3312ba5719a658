# Finds llama.cpp's server and the libraries that it needs. Sourced by recipe.sh.
# shellcheck shell=bash

# Prints the path of llama-server, given a source tree, an installation or the program itself. A source tree is compiled in CACHE.
locate_engine() { # PATH CACHE
    local given=$1 cache=$2 program
    if [[ -f "$given/CMakeLists.txt" && -d "$given/ggml" ]]; then
        "$HERE/model-endpoint/compile-engine" "$given" "$cache" "-DGGML_VULKAN=$VULKAN" ||
            fail "llama.cpp in $given could not be compiled; the cause is above. The compiler comes from: scripts/setup --engine"
        return
    fi
    for program in "$given" "$given"/{bin/,}llama-server; do
        [[ -f "$program" && -x "$program" ]] && realpath "$program" && return
    done
    fail "${given:-PATH} has neither the source of llama.cpp nor its program llama-server." \
        "Name an unpacked source tree or an installation: make endpoint-image ENGINE=DIRECTORY"
}

# Prints the directories that can hold the engine's libraries. "cmake --install" does not record them in the program.
engine_directories() {
    local bin=${ENGINE%/*} directory
    echo "$bin"
    [[ "$bin" == */bin ]] || return 0
    for directory in "${bin%/*}"/{lib,lib64,lib/x86_64-linux-gnu,libexec}; do
        [[ ! -d "$directory" ]] || echo "$directory"
    done
}

# Prints the libraries that the engine selects at run time, and that ldd therefore misses: ggml's backends, and the kernels of
# Intel's MKL in conda-forge's build. A backend that is linked instead has a versioned name, once symbolic links are resolved.
engine_plugins() {
    local directory name='lib(ggml-[^/]*\.so|mkl_(core|gnu_thread|intel_lp64|(vml_)?(def|cmpt|mc3|avx2|avx512|avx10))\.so\.[0-9]+)'
    engine_directories | while read -r directory; do
        (cd "$directory" && find . -maxdepth 3 -xtype f -regextype posix-extended -regex "\./(ggml/(.*/)?)?$name" -exec realpath {} +)
    done | sed -nE "\#/$name\$#p" | sort -u | if [[ $VULKAN == ON ]]; then cat; else sed /libggml-vulkan/d; fi
}

# Prints the libraries that these files are linked with, or fails if one is missing.
linked_libraries() { # FILE...
    local search listing missing
    search=$(engine_directories | paste -sd :)${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH}
    # ldd fails for a static program, which needs nothing.
    listing=$(LD_LIBRARY_PATH=$search ldd "$@" 2>/dev/null || true)
    missing=$(awk '/ => not found/ { print $1 }' <<<"$listing" | sort -u | xargs)
    [[ -z "$missing" ]] || fail "$ENGINE needs libraries that were not found: $missing" \
        "Install them, add their directory to LD_LIBRARY_PATH, or name a source tree of llama.cpp instead."
    sed -nE 's|^.* => (/.*) \(0x[0-9a-f]+\)$|\1|p' <<<"$listing" | sort -u
}
