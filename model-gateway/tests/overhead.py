"""Measures the gateway beside its own engine, which it reaches directly through the unix socket.

Requests come in pairs, in alternating order, so that a change in the load of the server affects both alike.
"""

import json
import math
import statistics
import time

from gateway import Gateway


def token_times(gateway, tokens, to_engine):
    request = {"model": "m", "prompt": "1, 2, 3, 4, 5, 6,", "temperature": 0, "max_tokens": tokens, "stream": True}
    start = time.perf_counter()
    response = gateway.send("POST", "/v1/completions", request, to_engine=to_engine).getresponse()
    events = [(time.perf_counter() - start, line) for line in response if line.startswith(b"data: {")]
    times = [at for at, line in events if json.loads(line[6:])["choices"][0]["text"]]
    assert len(times) == tokens
    return times


def pairs(gateway, count, tokens):
    for index in range(count):
        times = {bare: token_times(gateway, tokens, bare) for bare in [index % 2 == 0, index % 2 == 1]}
        yield times[True], times[False]


def report(title, samples):
    samples = sorted(samples)
    margin = int(len(samples) / 2 - math.sqrt(len(samples)))
    print(f"{title}: {statistics.median(samples):.3f} (95 %: {samples[margin]:.3f} to {samples[-1 - margin]:.3f})")


with Gateway("smol", "--parallel 1 --log info").start() as gateway:
    token_times(gateway, 8, to_engine=True)
    measured = list(pairs(gateway, 150, 9))
    report("bare engine, first token in ms", [1000 * bare[0] for bare, _ in measured])
    report("bare engine, tokens a second", [8 / (bare[-1] - bare[0]) for bare, _ in measured])
    report("added to the first token, in ms", [1000 * (ours[0] - bare[0]) for bare, ours in measured])
    report("ratio of tokens a second", [(bare[-1] - bare[0]) / (ours[-1] - ours[0]) for bare, ours in measured])
