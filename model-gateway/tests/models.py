"""Writes the GGUF files that the tests serve: `models.py toy|wide|smol|reranker FILE`.

`smol` is SmolLM2, downloaded by name. `toy` has one layer of random weights: it needs no download, never ends an
answer, and is fast enough for an emulated guest. `wide` is a toy with the cache of a real model, 64 KiB a token.
`reranker` is a cross-encoder of Sentence Transformers, also downloaded by name.
"""

import json
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import gguf
import numpy as np
from huggingface_hub import hf_hub_download

SMOL = "HuggingFaceTB/SmolLM2-135M-Instruct"
RERANKER = "cross-encoder/ms-marco-MiniLM-L6-v2"
CONTROL_TOKENS = ["<|endoftext|>", "<|im_start|>", "<|im_end|>"]
CHAT_TEMPLATE = """{% if tools %}<|im_start|>system
Tools: {% for t in tools %}{{ t|tojson }}{% endfor %}<|im_end|>
{% endif %}{% for m in messages %}<|im_start|>{{ m.role }}
{{ m.content or "" }}{% for c in m.tool_calls or [] %}<tool_call>
{"name": "{{ c.function.name }}", "arguments": {{ c.function.arguments|tojson }}}
</tool_call>{% endfor %}<|im_end|>
{% endfor %}{% if add_generation_prompt %}<|im_start|>assistant
{% endif %}"""


def describe(writer: gguf.GGUFWriter, config: dict[str, Any], tokens: list[str], merges: list[str]) -> None:
    writer.add_license("apache-2.0")
    writer.add_context_length(8192)
    writer.add_block_count(config["num_hidden_layers"])
    writer.add_embedding_length(config["hidden_size"])
    writer.add_feed_forward_length(config["intermediate_size"])
    writer.add_head_count(config["num_attention_heads"])
    writer.add_head_count_kv(config["num_key_value_heads"])
    writer.add_rope_freq_base(config["rope_theta"])
    writer.add_layer_norm_rms_eps(1e-5)
    writer.add_tokenizer_model("gpt2")
    writer.add_tokenizer_pre("smollm")
    writer.add_token_list(tokens)
    writer.add_token_types([gguf.TokenType.CONTROL if t in CONTROL_TOKENS else gguf.TokenType.NORMAL for t in tokens])
    writer.add_token_merges(merges)
    writer.add_bos_token_id(tokens.index("<|im_start|>"))
    writer.add_eos_token_id(tokens.index("<|im_end|>"))
    writer.add_add_bos_token(False)
    writer.add_chat_template(CHAT_TEMPLATE)


def read_tensors(data: bytes) -> Iterator[tuple[str, np.ndarray]]:
    """Reads the weights in a safetensors file. numpy lacks bfloat16, which is the upper half of a float32."""
    start = 8 + int.from_bytes(data[:8], "little")
    for name, entry in json.loads(data[8:start]).items():
        if entry.get("dtype") in ("F32", "BF16"):
            first, last = entry["data_offsets"]
            raw = data[start + first : start + last]
            if entry["dtype"] == "BF16":
                raw = (np.frombuffer(raw, "<u2").astype("<u4") << 16).tobytes()
            yield name, np.frombuffer(raw, "<f4").reshape(entry["shape"])


def reranker(writer: gguf.GGUFWriter) -> None:
    def fetch(name: str) -> bytes:
        return Path(hf_hub_download(RERANKER, name)).read_bytes()

    def spell(piece: str) -> str:
        """Marks the start of a word, where the original marks its continuation."""
        return piece[2:] if piece.startswith("##") else piece if piece in special else f"\u2581{piece}"

    config, pieces = json.loads(fetch("config.json")), fetch("vocab.txt").decode().splitlines()
    special = ["[PAD]", "[UNK]", "[CLS]", "[SEP]", "[MASK]"]
    writer.add_context_length(config["max_position_embeddings"])
    writer.add_block_count(config["num_hidden_layers"])
    writer.add_embedding_length(config["hidden_size"])
    writer.add_feed_forward_length(config["intermediate_size"])
    writer.add_head_count(config["num_attention_heads"])
    writer.add_layer_norm_eps(config["layer_norm_eps"])
    writer.add_causal_attention(False)
    writer.add_tokenizer_model("bert")
    writer.add_token_type_count(2)
    writer.add_token_list([spell(piece) for piece in pieces])
    writer.add_token_types([gguf.TokenType.CONTROL if piece in special else gguf.TokenType.NORMAL for piece in pieces])
    writer.add_add_eos_token(True)
    writer.add_add_sep_token(False)
    names = gguf.get_tensor_name_map(gguf.MODEL_ARCH.BERT, config["num_hidden_layers"])
    for name, weights in read_tensors(fetch("model.safetensors")):
        layer, role = name.removeprefix("bert.").rsplit(".", 1)
        layer = {"pooler.dense": "cls", "classifier": "cls.output"}.get(layer) or names.get_name(layer)
        writer.add_tensor(f"{layer}.{role}", weights.astype(np.float16) if layer == "token_embd" else weights)


def smol(writer: gguf.GGUFWriter) -> None:
    def fetch(name: str) -> bytes:
        return Path(hf_hub_download(SMOL, name)).read_bytes()

    config = json.loads(fetch("config.json"))
    tokenizer = json.loads(fetch("tokenizer.json"))["model"]
    merges = [pair if isinstance(pair, str) else " ".join(pair) for pair in tokenizer["merges"]]
    describe(writer, config, sorted(tokenizer["vocab"], key=tokenizer["vocab"].get), merges)
    names = gguf.get_tensor_name_map(gguf.MODEL_ARCH.LLAMA, config["num_hidden_layers"])
    head_size = config["hidden_size"] // config["num_attention_heads"]
    for name, weights in read_tensors(fetch("model.safetensors")):
        if "q_proj" in name or "k_proj" in name:
            # llama.cpp rotates neighbouring rows, where the original pairs the two halves of each head.
            weights = weights[np.arange(len(weights)).reshape(-1, 2, head_size // 2).transpose(0, 2, 1).ravel()]
        kind = gguf.GGMLQuantizationType.Q8_0 if weights.ndim == 2 else gguf.GGMLQuantizationType.F32
        writer.add_tensor(names.get_name(name, [".weight"]), gguf.quantize(weights, kind), raw_dtype=kind)


def toy(writer: gguf.GGUFWriter, heads: int = 2, head_size: int = 32) -> None:
    width = 64
    # A byte-level vocabulary spells each unprintable byte as a character from U+0100 on.
    tokens = CONTROL_TOKENS + [chr(c) for c in [*range(33, 127), *range(161, 173), *range(174, 324)]] + ["zz"]
    config = {
        "num_hidden_layers": 1,
        "hidden_size": width,
        "intermediate_size": width,
        "num_attention_heads": heads,
        "num_key_value_heads": heads,
        "rope_theta": 10000.0,
    }
    describe(writer, config, tokens, ["z z"])
    writer.add_key_length(head_size)
    writer.add_value_length(head_size)
    random = np.random.default_rng(1)

    def matrix(rows: int) -> np.ndarray:
        return random.standard_normal((rows, width), np.float32)

    writer.add_tensor("token_embd.weight", matrix(len(tokens)))
    # Only letters can win, so each token of an answer is exactly one character.
    is_letter = np.array([[len(token) == 1 and token.isascii() and token.isalpha()] for token in tokens])
    writer.add_tensor("output.weight", 10 * matrix(len(tokens)) * is_letter)
    for name in ["output_norm", "blk.0.attn_norm", "blk.0.ffn_norm"]:
        writer.add_tensor(f"{name}.weight", np.ones(width, np.float32))
    for name in ["attn_q", "attn_k", "attn_v"]:
        writer.add_tensor(f"blk.0.{name}.weight", matrix(heads * head_size) / 8)
    writer.add_tensor("blk.0.attn_output.weight", matrix(heads * head_size).reshape(width, -1) / 8)
    for name in ["ffn_gate", "ffn_up", "ffn_down"]:
        writer.add_tensor(f"blk.0.{name}.weight", matrix(width) / 8)


def main(model: str, path: str) -> None:
    partial = Path(f"{path}.partial")
    writer = gguf.GGUFWriter(partial, "bert" if model == "reranker" else "llama")
    {"smol": smol, "reranker": reranker, "toy": toy, "wide": lambda writer: toy(writer, 128, 128)}[model](writer)
    writer.write_header_to_file()
    writer.write_kv_data_to_file()
    writer.write_tensors_to_file()
    writer.close()
    partial.rename(path)


if __name__ == "__main__":
    main(*sys.argv[1:])
