"""Uses the gateway with the official `openai` client. `model_gateway.rs` runs each scenario as a test."""

import ctypes
import json
import math
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import openai

from gateway import MODELS, Gateway, ManagedGateway, failure, until

CHAT = "/v1/chat/completions"
# SmolLM2 goes on counting, for far longer than any test waits.
ENDLESS = {"model": "m", "prompt": "1, 2, 3, 4, 5, 6,", "temperature": 0, "max_tokens": 4000}


def endless_stream(gateway, key="a"):
    stream = gateway.client(key).completions.create(**ENDLESS, stream=True)
    next(stream)
    return stream


def answers_equal_those_of_the_bare_engine():
    with Gateway("smol", "--parallel 1").start() as gateway:
        client = gateway.client()
        assert [model.id for model in client.models.list()] == [client.models.retrieve("m").id] == ["m"]
        request = {"messages": [{"role": "user", "content": "Capital of France?"}], "max_tokens": 8, "temperature": 0}
        bare = gateway.call("POST", CHAT, request, to_engine=True)[1]
        whole = gateway.chat(**request)
        assert whole.to_dict()["choices"] == bare["choices"] and "Paris" in whole.choices[0].message.content
        assert (whole.object, whole.model, whole.model_extra) == ("chat.completion", "m", {})
        del bare["usage"]["prompt_tokens_details"]
        assert whole.usage.to_dict() == bare["usage"]

        chunks = list(gateway.chat(**request, stream=True))
        assert "".join(chunk.choices[0].delta.content or "" for chunk in chunks) == whole.choices[0].message.content
        assert not any(chunk.usage or chunk.model_extra for chunk in chunks)
        *_, last = gateway.chat(**request, stream=True, stream_options={"include_usage": True})
        assert (last.choices, last.usage) == ([], whole.usage)
        logprobs = gateway.chat(**request, logprobs=True).choices[0].logprobs.content
        assert [token.top_logprobs for token in logprobs] == [[]] * 8
        assert (gateway.usage(), gateway.usage("b")) == ((4 * whole.usage.prompt_tokens, 32), (0, 0))

        assert client.completions.create(**ENDLESS | {"max_tokens": 20}, stop=", 9").choices[0].text == " 7, 8"
        schema = {"type": "object", "properties": {"z": {"const": "é"}, "a": {"const": 1}}, "required": ["z", "a"]}
        response_format = {"type": "json_schema", "json_schema": {"name": "x", "schema": schema}}
        history = [*request["messages"], whole.choices[0].message.model_dump(), {"role": "user", "content": "JSON"}]
        answer = gateway.chat(messages=history, response_format=response_format, max_tokens=60)
        assert list(json.loads(answer.choices[0].message.content).items()) == [("z", "é"), ("a", 1)]
        json_mode = gateway.chat(response_format={"type": "json_object"}, max_tokens=10)
        assert json_mode.choices[0].message.content.startswith("{")


def a_tool_call_equals_that_of_the_bare_engine():
    parameters = {"type": "object", "properties": {"ok": {"type": "boolean"}}, "required": ["ok"]}
    call = {"id": "1", "type": "function", "function": {"name": "W", "arguments": '{"ok":true}'}}
    # SmolLM2 was not trained for tools, but it imitates its earlier answers.
    question, answer = {"role": "user", "content": "Call W"}, {"role": "assistant", "tool_calls": [call]}
    request = {"messages": [question, answer] * 2 + [question], "max_tokens": 50, "temperature": 0}
    request["tools"] = [{"type": "function", "function": {"name": "W", "parameters": parameters}}]
    request |= {"tool_choice": "required", "parallel_tool_calls": False}
    request["tools"].append({"type": "function", "function": {"name": "X", "parameters": parameters}})
    with Gateway("smol", "--parallel 1").start() as gateway:
        (ours,) = gateway.chat(**request).choices[0].message.tool_calls
        (bare,) = gateway.call("POST", CHAT, request, to_engine=True)[1]["choices"][0]["message"]["tool_calls"]
        assert ours.id and ours.to_dict() == bare | {"id": ours.id}


def abandoned_requests_stop_the_engine_and_are_counted():
    with Gateway("smol", "--parallel 1").start() as gateway:

        def abandon(key, path, request, is_under_way):
            connection = gateway.send("POST", path, request, key)
            until(lambda: is_under_way(gateway.usage(key)))
            connection.close()
            generated = gateway.idle_slot()["next_token"][0]["n_decoded"]
            # This request gets the only slot once the abandoned one has been counted.
            gateway.chat(max_tokens=3)
            assert generated < 1000
            return generated

        def length(text):
            return len(gateway.call("POST", "/tokenize", {"content": text}, to_engine=True)[1]["tokens"])

        gateway.set_keys("a", "streamed", "whole", "response", "in-prompt")
        until(lambda: len(gateway.log("loaded the API keys")) == 2)
        for key in ["streamed", "whole"]:
            generated = abandon(key, "/v1/completions", ENDLESS | {"stream": key == "streamed"}, lambda n: n[1] >= 10)
            assert gateway.usage(key) == (length(ENDLESS["prompt"]), generated)

        request = {"model": "m", "input": "Tell a long story", "temperature": 0, "stream": True}
        generated = abandon("response", "/v1/responses", request, lambda n: n[1] >= 5)
        assert gateway.usage("response")[1] == generated

        abandon("in-prompt", "/v1/completions", ENDLESS | {"prompt": "1 " * 2000}, lambda n: n[0])
        assert gateway.usage("in-prompt") == (length("1 " * 2000), 0)


def keys_change_without_a_restart():
    with Gateway("smol").start() as gateway:
        assert isinstance(failure(gateway.chat, key="c"), openai.AuthenticationError)
        revoked, kept = endless_stream(gateway), endless_stream(gateway, "b")
        gateway.set_keys("b", "c")
        assert failure(list, revoked).code == failure(gateway.chat).code == "invalid_api_key"
        gateway.chat(key="c")
        before = gateway.usage("b")
        until(lambda: gateway.usage("b") > before)
        (gateway.dir / "keys").unlink()
        assert failure(list, kept).code == "invalid_api_key"


def only_listed_paths_and_fields_are_served():
    with Gateway("toy", "--max-output-tokens 9 --context-tokens 256 --max-request-bytes 4000").start() as gateway:
        hidden = ["/", "/slots", "/metrics", "/props", "/completion", "/v1/messages", "/v1/embeddings", "/v1/../slots"]
        for method in ["GET", "POST"]:
            for path in [*hidden, CHAT, "/v1/responses", "/v1/completions", "/v1/models", "/v1/models/m", "/v1/usage"]:
                assert gateway.call(method, path, key=None)[0] == 401, path
            for path in hidden:
                assert gateway.call(method, path)[1]["error"]["code"] == "unknown_url", path
        image = {"type": "image_url", "image_url": {"url": f"http://{gateway.address}/health"}}
        for field, value in [
            ("n", 2),
            ("n_predict", 100),
            ("max_tokens", -1),
            ("max_completion_tokens", 0),
            ("temperature", "0"),
            ("top_logprobs", 1000),
            ("stream", "yes"),
            ("tool_choice", {"type": "function", "function": {"name": "f"}}),
            ("tools", json.loads("[" * 200 + "]" * 200)),
            ("messages", None),
            ("messages", ["Hello"]),
            ("messages", [{"role": "user", "content": [image]}]),
        ]:
            error = failure(gateway.chat, extra_body={field: value})
            assert (error.status_code, error.param) == (400, field), error
        assert failure(gateway.client().completions.create, model="m", prompt=["a", "b"]).param == "prompt"
        assert failure(gateway.chat, model="other").code == "model_not_found"
        for stream in [False, True]:
            assert failure(gateway.chat, "a" * 300, stream=stream).code == "context_length_exceeded"
        assert failure(gateway.chat, "a" * 4000).status_code == 413
        assert gateway.call("POST", CHAT, "{")[1]["error"]["code"] == "invalid_json"
        assert gateway.usage() == (0, 0)
        for max_tokens in [None, 10**12]:
            answer = gateway.chat(max_tokens=max_tokens, n=1, user="u", stop=None)
            assert answer.usage.completion_tokens == len(answer.choices[0].message.content) == 9


def each_key_has_its_own_limits():
    for flag, unit in [("--requests-per-minute", "requests a minute"), ("--tokens-per-minute", "tokens a minute")]:
        with Gateway("toy", f"{flag} 1").start() as gateway:
            gateway.chat()
            error = failure(gateway.chat)
            assert isinstance(error, openai.RateLimitError) and unit in error.message
            assert int(error.response.headers["retry-after"]) > 1
            gateway.chat(key="b")
    with Gateway("smol", "--concurrent-requests 1").start() as gateway:
        with endless_stream(gateway):
            assert "concurrent requests" in failure(gateway.chat).message
            gateway.chat(key="b")
        until(lambda: gateway.call("POST", "/v1/completions", ENDLESS | {"max_tokens": 1})[0] == 200)


def embeddings_are_served_and_counted():
    with Gateway("smol", "--embeddings --pooling mean --context-tokens 256").start() as gateway:
        create = gateway.client().embeddings.create
        request = {"model": "m", "input": ["a cat", "l'été à Paris"]}
        answer, bare = create(**request), gateway.call("POST", "/v1/embeddings", request, to_engine=True)[1]
        for ours, theirs in zip(answer.data, bare["data"], strict=True):
            assert sum(a * b for a, b in zip(ours.embedding, theirs["embedding"], strict=True)) > 0.999
        assert failure(create, model="m", input="1 " * 300).code == "context_length_exceeded"
        for invalid in ["", [], [[1, 2]], ["a"] * 2049]:
            assert failure(create, model="m", input=invalid).param == "input"
        assert "/v1/embeddings" in failure(gateway.chat).message
        assert gateway.usage() == (bare["usage"]["prompt_tokens"], 0) == (answer.usage.prompt_tokens, 0)
        start = answer.data[0].embedding[:64]
        for encoding in [openai.omit, "float"]:
            short = create(**request, dimensions=64, encoding_format=encoding).data[0].embedding
            assert math.dist(short, [number / math.hypot(*start) for number in start]) < 0.05
        assert "at most 576" in failure(create, **request, dimensions=577).message
    for pooling, limit in [("mean", 256), ("last", 255)]:
        with Gateway("toy", f"--embeddings --pooling {pooling} --context-tokens 256").start() as gateway:
            create = gateway.client().embeddings.create
            assert create(model="m", input=["a" * limit, "b"]).usage.prompt_tokens == limit + 1
            assert failure(create, model="m", input=["b", "a" * (limit + 1)]).code == "context_length_exceeded"


def counts_add_up_and_survive_restarts():
    with Gateway("toy").start() as gateway:
        with ThreadPoolExecutor(6) as threads:
            answers = list(threads.map(lambda n: gateway.chat("a" * n, max_tokens=n), range(1, 25)))
        expected = (sum(answer.usage.prompt_tokens for answer in answers), 300)
        gateway.process.terminate()
        assert gateway.process.wait() == 0
        assert gateway.start().usage() == expected
        second = subprocess.run(gateway.command, cwd=gateway.dir, capture_output=True, text=True, check=False)
        assert second.returncode == 1 and "another gateway" in second.stderr

        gateway.chat()
        until(lambda: json.loads((gateway.dir / "state/usage.json").read_text())["a"]["completion_tokens"] == 304)
        engine = Path(f"/proc/{gateway.engine_pid()}/exe")
        gateway.process.kill()
        gateway.process.wait()
        until(lambda: not os.path.exists(engine))
        assert gateway.start().usage()[1] == 304


def a_failed_engine_is_explained_and_restarted():
    with tempfile.TemporaryDirectory() as directory:
        model = Path(directory, "model.gguf")
        model.write_bytes((MODELS / "toy.gguf").read_bytes()[:100_000])
        with Gateway(model.with_suffix("")).start(ready=False) as gateway:
            until(lambda: failure(gateway.chat).code == "model_failed")
            # The engine sometimes exits before its logging thread has written the cause.
            message = failure(gateway.chat).message
            assert "corrupted or incomplete" in message or "check the model's file" in message, message
            assert gateway.call("GET", "/health", key=None) == (503, None)
            os.rename(shutil.copy(MODELS / "smol.gguf", directory), model)
            until(lambda: gateway.call("GET", "/health", key=None)[0] == 200)

            stream = endless_stream(gateway)
            received = [next(stream) for _ in range(3)]
            os.kill(gateway.engine_pid(), signal.SIGKILL)
            assert failure(received.extend, stream).code == "engine_error"
            assert gateway.usage()[1] == 1 + len(received)
            until(lambda: len(gateway.log("the model is ready")) == 2)
            gateway.chat()


def an_engine_that_dies_or_stalls_at_its_start_is_explained():
    for script, cause in [
        ("kill -ILL $$", "this CPU lacks"),
        ("kill -KILL $$", "lack of memory"),
        ("kill -STOP $$", "stalled"),
    ]:
        with Gateway("toy", "--engine ./engine --stall-seconds 1") as gateway:
            (gateway.dir / "engine").write_text(f"#!/bin/sh\necho an unrelated warning >&2\n{script}\n")
            (gateway.dir / "engine").chmod(0o755)
            gateway.start(ready=False)
            until(lambda: failure(gateway.chat).code == "model_failed")
            assert cause in failure(gateway.chat).message


def a_stalled_engine_is_restarted_and_a_slow_one_is_not():
    seize, interrupt, any_child = 0x4206, 0x4207, 0x40000000
    with Gateway("smol", "--stall-seconds 1").start() as gateway:
        start = time.monotonic()
        gateway.chat("1 " * 750)
        assert time.monotonic() - start > 3, "each of the three batches must outlast the timeout"
        for starts, has_request in [(2, True), (3, False)]:
            # Only the thread of the work loop halts, so the engine's own health check still succeeds.
            engine = gateway.engine_pid()
            assert not any(ctypes.CDLL(None).ptrace(request, engine, None, None) for request in [seize, interrupt])
            os.waitpid(engine, any_child)
            assert gateway.call("GET", "/health", to_engine=True)[0] == 200
            assert not has_request or failure(gateway.chat).code == "engine_error"
            assert os.WTERMSIG(os.waitpid(engine, any_child)[1]) == signal.SIGKILL
            until(lambda starts=starts: len(gateway.log("the model is ready")) == starts)
            gateway.chat()


def prompts_and_keys_leave_no_trace():
    with Gateway("toy").start() as gateway:
        answer = gateway.chat("CANARY", max_tokens=20).choices[0].message.content
        assert (
            "CANARY"
            in failure(
                gateway.chat, response_format={"type": "json_schema", "json_schema": {"schema": {"type": "CANARY"}}}
            ).message
        )
        assert failure(gateway.chat, tools=[{"type": "CANARY"}]).status_code == 400
        failure(gateway.chat, key="CANARY")
        gateway.call("GET", "/CANARY?CANARY")
        engine = Path(f"/proc/{gateway.engine_pid()}")
        assert (engine / "ns/net").readlink() != Path("/proc/self/ns/net").readlink()
        gateway.process.terminate()
        gateway.process.wait()
        files = {file.name: file.read_text() for file in gateway.dir.rglob("*") if file.is_file()}
        assert sorted(files) == ["keys", "log", "usage.json"]
        assert not any(secret in text for text in files.values() for secret in ["CANARY", "secret-a", answer])


def a_managed_gateway_follows_its_host():
    with ManagedGateway("smol").start() as gateway:
        assert gateway.call_channel("guest-sync", id=7) == {"return": 7} and "error" in gateway.call_channel(
            "guest-exec"
        )
        # A migration can cut a command off.
        gateway.process.stdin.write('{"execute": "rempart-conf\n')
        assert gateway.configure(["a"])["state"] == "starting"
        until(lambda: gateway.configure(["a"])["state"] == "ready")
        stream, engine = endless_stream(gateway), gateway.engine_pid()
        assert gateway.configure(["b"])["state"] == "ready"
        assert failure(list, stream).code == "invalid_api_key"
        assert gateway.chat(key="b").usage.completion_tokens == 4 and gateway.engine_pid() == engine

        used = gateway.usage("b")
        assert gateway.configure(["b"])["tokens"] == {"b": list(used)}
        until(lambda: gateway.configure(["b"], requestsPerMinute=1)["state"] == "ready")
        assert gateway.engine_pid() != engine and gateway.usage("b") == used and gateway.chat(key="b")
        assert failure(gateway.chat, key="b").status_code == 429

        status = gateway.configure(["b"], task="a later task")
        assert status["state"] == "failed" and "newer image" in status["message"]


def the_shared_account_gets_answers_only_to_its_current_challenges():
    tokens = {"current": "2999-01-01T00:00:00Z", "expired": "2001-01-01T00:00:00Z"}
    acme = {"ownThumbprint": "own", "sharedThumbprint": "shared", "sharedTokens": tokens}
    with ManagedGateway("toy").start() as gateway:
        gateway.configure(["a"], acme, task={"purpose": "chat", "acme": True})
        for token, account in [("current", "shared"), ("expired", "own"), ("other", "own")]:
            response = gateway.send("GET", f"/.well-known/acme-challenge/{token}", key=None).getresponse()
            assert response.read().decode() == f"{token}.{account}"
        assert gateway.call("GET", "/.well-known/acme-challenge/a.b")[0] == 403
        assert failure(gateway.chat).code == "https_required"


def an_engine_uses_its_gpus_or_fails():
    def outcome(gpus):
        task = {"purpose": "chat", "gpus": gpus}
        until(lambda: gateway.configure(["a"], task=task)["state"] != "starting")
        return gateway.configure(["a"], task=task)["message"]

    # Mesa's software device stands in for a card. The engine ignores it unless it is selected.
    os.environ["VK_DRIVER_FILES"] = str(next(Path("/usr/share/vulkan/icd.d").glob("lvp_icd*.json")))
    with ManagedGateway("toy").start() as gateway:
        assert "found 0 of the 1 GPUs" in outcome(1) and failure(gateway.chat).code == "model_failed"
        until(lambda: gateway.configure(["a"])["state"] == "ready")
        on_cpu = gateway.chat().choices
    os.environ["GGML_VK_VISIBLE_DEVICES"] = "0"
    with ManagedGateway("toy").start() as gateway:
        assert "found 1 of the 2 GPUs" in outcome(2)
        assert outcome(1) == "" and gateway.chat().choices == on_cpu
        assert "--device\0Vulkan0\0" in Path(f"/proc/{gateway.engine_pid()}/cmdline").read_text()
    with ManagedGateway("toy").start() as gateway:
        unknown = gateway.configure(["a"], task={"purpose": "chat", "laterSetting": True})
        assert "choose a newer image" in unknown["message"]


def a_cached_prompt_serves_only_its_own_key():
    with Gateway("toy", "--parallel 1").start() as gateway:

        def tokens_read():
            metrics = gateway.send("GET", "/metrics", to_engine=True).getresponse().read().decode()
            return int(metrics.split("\nllamacpp:prompt_tokens_total ")[1].split()[0])

        for key, is_cached in [("a", False), ("a", True), ("b", False), ("a", False)]:
            # A refused request leaves the other key's prompt in the cache.
            failure(gateway.chat, "x" * 5000, key)
            before = tokens_read()
            gateway.chat("x" * 100, key)
            assert (tokens_read() - before < 100) == is_cached, key


if __name__ == "__main__":
    globals()[sys.argv[1]]()
