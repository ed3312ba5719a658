"""Boots a new image as its host would, and waits until it serves a model: `trial.py WORK CPU [--gpu]`.

The guest has no network. Its CPU is emulated, so an instruction that CPU lacks fails even if this server has it.
With `--gpu`, the engine must also find Mesa's software device. Computing on that would take far too long here.
"""

import json
import math
import select
import struct
import subprocess
import sys
import time
from pathlib import Path

TIMEOUT_SECONDS = 600
SECTOR_BYTES = 512
WIDTH = 64


def text(value: str) -> bytes:
    return struct.pack("<Q", len(value.encode())) + value.encode()


def typed(value: int | float | str | list[str]) -> bytes:
    """Encodes a value of a GGUF header, after the number of its type."""
    match value:
        case int():
            return struct.pack("<II", 4, value)
        case float():
            return struct.pack("<If", 6, value)
        case str():
            return struct.pack("<I", 8) + text(value)
        case list():
            return struct.pack("<IIQ", 9, 8, len(value)) + b"".join(map(text, value))


def blank_model() -> bytes:
    """Returns a model with one layer, whose weights are all zero."""
    # A byte-level vocabulary spells the newline and the space as U+010A and U+0120.
    tokens = [*map(chr, range(33, 127)), "\u010a", "\u0120", "zz"]
    metadata = {
        "general.architecture": typed("llama"),
        "llama.context_length": typed(256),
        "llama.block_count": typed(1),
        "llama.embedding_length": typed(WIDTH),
        "llama.feed_forward_length": typed(WIDTH),
        "llama.attention.head_count": typed(1),
        "llama.attention.layer_norm_rms_epsilon": typed(1e-5),
        "tokenizer.ggml.model": typed("gpt2"),
        "tokenizer.ggml.pre": typed("default"),
        "tokenizer.ggml.tokens": typed(tokens),
        "tokenizer.ggml.merges": typed(["z z"]),
    }
    shapes = {"token_embd": [WIDTH, len(tokens)]}
    shapes |= {name: [WIDTH] for name in ["output_norm", "blk.0.attn_norm", "blk.0.ffn_norm"]}
    for name in ["attn_q", "attn_k", "attn_v", "attn_output", "ffn_gate", "ffn_up", "ffn_down"]:
        shapes[f"blk.0.{name}"] = [WIDTH, WIDTH]
    header = b"GGUF" + struct.pack("<IQQ", 3, len(shapes), len(metadata))
    header += b"".join(text(key) + value for key, value in metadata.items())
    offset = 0
    for name, shape in shapes.items():
        header += text(f"{name}.weight") + struct.pack(f"<I{len(shape)}QIQ", len(shape), *shape, 0, offset)
        offset += 4 * math.prod(shape)
    return header + bytes(offset + -(len(header) + offset) % SECTOR_BYTES)


def boot(work: Path, cpu: str, has_gpu: bool) -> subprocess.Popen[bytes]:
    size = (work / "model.img").write_bytes(blank_model())
    (work / "user-data").write_text(f"model-bytes={size}\n" + ("software-gpu\n" if has_gpu else ""))
    subprocess.run("mformat -C -f 360 -i seed.img".split(), cwd=work, check=True)
    subprocess.run("mcopy -i seed.img user-data ::".split(), cwd=work, check=True)
    (work / "serial.log").write_bytes(b"")
    options = """-nodefaults -no-reboot -display none -machine q35 -accel tcg -m 2048 -serial file:serial.log
        -drive if=none,id=boot,file=image.qcow2,format=qcow2,snapshot=on -device virtio-blk,drive=boot,bootindex=0
        -drive if=none,id=model,file=model.img,format=raw -device virtio-blk,drive=model
        -drive if=none,id=seed,file=seed.img,format=raw -device virtio-blk,drive=seed,serial=rempart-seed
        -device virtio-rng -device virtio-serial
        -chardev stdio,id=host -device virtserialport,chardev=host,name=org.qemu.guest_agent.0"""
    if has_gpu:
        # Cards with much memory need UEFI.
        options += " -bios /usr/share/ovmf/OVMF.fd"
    command = ["setpriv", "--pdeathsig", "KILL", "qemu-system-x86_64", "-cpu", f"{cpu},check=off", *options.split()]
    return subprocess.Popen(command, cwd=work, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)


def find_fault(guest: subprocess.Popen[bytes], serial_log: Path, has_gpu: bool) -> str | None:
    """Returns the reason why the guest fails the trial, if it does."""
    assert guest.stdin and guest.stdout
    # With one GPU too many, the gateway reports how many it has found.
    task = {"purpose": "chat", "gpus": 2} if has_gpu else "chat"
    document = json.dumps({"serving": {"name": "trial", "task": task, "contextTokens": 256}, "apiKeys": []})
    command = json.dumps({"execute": "rempart-configure", "arguments": {"document": document}}).encode() + b"\n"
    deadline = time.monotonic() + TIMEOUT_SECONDS
    guest.stdin.write(command)
    while time.monotonic() < deadline and b"The gateway has ended" not in serial_log.read_bytes():
        if not select.select([guest.stdout], [], [], 1)[0]:
            continue
        if not (line := guest.stdout.readline()):
            break
        status: dict[str, str] = json.loads(line)["return"]
        if status["state"] != "starting":
            is_expected = "found 1 of the 2 GPUs" in status["message"] if has_gpu else status["state"] == "ready"
            return None if is_expected else status["message"]
        time.sleep(0.5)
        guest.stdin.write(command)
    return "The guest did not become ready. Its log ends with:\n" + serial_log.read_text(errors="replace")[-2000:]


def run_trial(work: Path, cpu: str, has_gpu: bool) -> str | None:
    with boot(work, cpu, has_gpu) as guest:
        try:
            return find_fault(guest, work / "serial.log", has_gpu)
        finally:
            guest.kill()


if __name__ == "__main__":
    work, cpu = Path(sys.argv[1]), sys.argv[2]
    print(f"images/build: starting the image on an emulated {cpu} CPU", file=sys.stderr)
    fault = run_trial(work, cpu, has_gpu=False)
    sys.exit(run_trial(work, cpu, has_gpu=True) if "--gpu" in sys.argv and not fault else fault)
