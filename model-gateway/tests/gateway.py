"""A real gateway with its engine, for the tests and the benchmark."""

import hashlib
import http.client
import json
import os
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import openai

# scripts/test-tools puts the models into one of its Python environments.
MODELS = Path(sys.prefix).with_name("openai")


def until(condition):
    deadline = time.monotonic() + 120
    while not (result := condition()):
        assert time.monotonic() < deadline, "timed out waiting for a condition"
        time.sleep(0.02)
    return result


def failure(call, *arguments, **options):
    try:
        call(*arguments, **options)
    except openai.APIError as error:
        return error
    raise AssertionError(f"accepted: {options}")


class Gateway:
    def __init__(self, model, flags="", template=None):
        self.temporary = tempfile.TemporaryDirectory(dir="/tmp")
        self.dir = Path(self.temporary.name)
        self.command = [os.environ["GATEWAY"], "--model", MODELS / f"{model}.gguf", *flags.split()]
        self.command += "--name m --keys keys --state-dir state --listen 127.0.0.1:0 --threads 1".split()
        self.command += ["--log-format", "json"]
        if template:
            (self.dir / "template").write_text(template)
            (self.dir / "engine").write_text('#!/bin/sh\nexec llama-server --chat-template-file template "$@"\n')
            (self.dir / "engine").chmod(0o755)
            self.command += ["--engine", "./engine"]
        self.set_keys("a", "b")

    def __enter__(self):
        return self

    def __exit__(self, failure, *_):
        self.process.kill()
        self.process.wait()
        if failure:
            print([line for line in self.log() if line["level"] in ("WARN", "ERROR")], file=sys.stderr)
        self.temporary.cleanup()

    def start(self, ready=True, **streams):
        with open(self.dir / "log", "w") as log:
            # Neither variable may have an effect: one would log the prompts, and the other would send them elsewhere.
            env = os.environ | {"LLAMA_LOG_FILE": "engine.log", "ALL_PROXY": "http://127.0.0.1:1"}
            env["REMPART_LOG"] = "trace"
            command = ["setpriv", "--pdeathsig", "KILL", *self.command]
            streams = {"stdout": log, "stderr": log} | streams
            self.process = subprocess.Popen(command, cwd=self.dir, env=env, text=True, **streams)
        self.address = until(lambda: self.log("listening"))[0]["address"]
        if ready:
            until(lambda: self.log("the model"))
            assert self.call("GET", "/health")[0] == 200, self.log("the model")
        return self

    def log(self, prefix=""):
        lines = map(json.loads, (self.dir / "log").read_text().split("\n")[:-1])
        return [line for line in lines if line.get("message", "").startswith(prefix)]

    def set_keys(self, *names):
        lines = [f"{hashlib.sha256(f'secret-{name}'.encode()).hexdigest()} {name}\n" for name in names]
        (self.dir / "keys").write_text("".join(lines))

    def client(self, key="a", **options):
        return openai.OpenAI(
            base_url=f"http://{self.address}/v1",
            api_key=f"secret-{key}",
            max_retries=0,
            http_client=openai.DefaultHttpxClient(trust_env=False),
            **options,
        )

    def chat(self, text="Hello", key="a", **fields):
        defaults = {"model": "m", "messages": [{"role": "user", "content": text}], "max_tokens": 4, "temperature": 0}
        return self.client(key).chat.completions.create(**defaults | fields)

    def send(self, method, path, body=None, key="a", to_engine=False):
        connection = http.client.HTTPConnection(self.address, timeout=120)
        if to_engine:
            connection.sock = socket.socket(socket.AF_UNIX)
            connection.sock.connect(str(self.dir / "state/engine/api.sock"))
        body = json.dumps(body) if isinstance(body, dict) else body
        connection.request(method, path, body, {"Authorization": f"Bearer secret-{key}"} if key else {})
        return connection

    def call(self, *arguments, **options):
        response = self.send(*arguments, **options).getresponse()
        return response.status, json.loads(response.read() or "null")

    def usage(self, key="a"):
        usage = self.call("GET", "/v1/usage", key=key)[1]
        return usage["prompt_tokens"], usage["completion_tokens"]

    def engine_pid(self):
        return self.log("the model is ready")[-1]["pid"]

    def idle_slot(self):
        """Returns the engine's own record of its first slot, once that is idle."""
        return until(lambda: [s for s in self.call("GET", "/slots", to_engine=True)[1][:1] if not s["is_processing"]])[
            0
        ]


class ManagedGateway(Gateway):
    """The gateway of an endpoint. The test takes the place of its host."""

    def start(self):
        name = self.command.index("--name")
        self.command[name : name + 4] = ["--managed", "--listen-tls", "127.0.0.1:0"]
        return super().start(ready=False, stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def call_channel(self, command, **arguments):
        print(json.dumps({"execute": command, "arguments": arguments}), file=self.process.stdin, flush=True)
        return json.loads(self.process.stdout.readline())

    def configure(self, names, acme=None, **serving):
        keys = [{"name": name, "sha256": hashlib.sha256(f"secret-{name}".encode()).hexdigest()} for name in names]
        document = {"serving": {"name": "m", "task": "chat"} | serving, "apiKeys": keys, "acme": acme}
        return self.call_channel("rempart-configure", document=json.dumps(document))["return"]
