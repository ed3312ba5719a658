"""Builds the image for endpoints from a stand-in for llama.cpp that needs AVX2, and therefore must not be published."""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

# The stand-in reaches its AVX2 instruction only if it finds both kinds of library where the real engine looks for them.
SOURCE = {
    "CMakeLists.txt": """cmake_minimum_required(VERSION 3.14)
project(engine C)
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY bin)
set(CMAKE_LIBRARY_OUTPUT_DIRECTORY bin)
add_library(llama ggml/compute.c)
add_library(ggml-cpu-haswell MODULE ggml/compute.c)
add_executable(llama-server server.c)
target_link_libraries(llama-server llama)
add_dependencies(llama-server ggml-cpu-haswell)
install(TARGETS llama-server llama)
install(TARGETS ggml-cpu-haswell DESTINATION lib/ggml)""",
    "ggml/compute.c": 'void compute(void) { __asm__("vpaddd %ymm0, %ymm0, %ymm0"); }',
    "server.c": """#include <dlfcn.h>
void compute(void);
int main(void) { if (dlopen("/opt/bin/libggml-cpu-haswell.so", RTLD_NOW)) compute(); }""",
}


def an_image_that_cannot_serve_is_not_published():
    with tempfile.TemporaryDirectory() as directory:
        source, prefix, cache = (Path(directory, name) for name in ["my source", "my prefix", "cache"])
        (source / "ggml").mkdir(parents=True)
        for name, text in SOURCE.items():
            (source / name).write_text(text)

        def expect_refusal(engine, cause):
            env = os.environ | {"REMPART_ENGINE": str(engine), "REMPART_GATEWAY": os.environ["GATEWAY"]}
            build = subprocess.run(
                ["../images/build", "model-endpoint", cache], env=env, capture_output=True, text=True
            )
            assert build.returncode == 1 and cause in build.stderr and not list(cache.glob("*.qcow2")), build.stderr

        expect_refusal(directory, "neither the source of llama.cpp nor")
        expect_refusal(source, "an instruction that this CPU lacks")
        subprocess.run(["cmake", "--install", *cache.glob("llama.cpp-*"), "--prefix", prefix], check=True)
        expect_refusal(prefix, "an instruction that this CPU lacks")
        (prefix / "lib/libllama.so").unlink()
        expect_refusal(prefix / "bin/llama-server", "not found: libllama.so")


if __name__ == "__main__":
    globals()[sys.argv[1]]()
