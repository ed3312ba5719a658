"""Ranks documents with a real cross-encoder."""

import math
import sys

from gateway import Gateway, until

DOCUMENTS = ["Cats purr all day.", "Lyon is a city in France.", "Paris is the capital of France.", ""]
REQUEST = {"model": "m", "query": "What is the capital of France?", "documents": DOCUMENTS}


def rerank(gateway, **fields):
    return gateway.call("POST", "/v1/rerank", REQUEST | fields)[1]


def rankings_equal_those_of_the_bare_engine():
    with Gateway("reranker", "--rerank").start() as gateway:
        answer, bare = rerank(gateway), gateway.call("POST", "/v1/rerank", REQUEST, to_engine=True)[1]
        for ours, raw in zip(answer["results"], bare["results"], strict=True):
            logit = -math.log(1 / ours["relevance_score"] - 1)
            assert ours["index"] == raw["index"] and abs(logit - raw["relevance_score"]) < 0.05
        assert answer["usage"] == bare["usage"] and gateway.usage() == (bare["usage"]["total_tokens"], 0)
        objects = [{"text": text} for text in DOCUMENTS]
        [best] = rerank(gateway, documents=objects, top_n=1, return_documents=True)["results"]
        assert best["document"] == objects[2] and rerank(gateway, documents=[])["results"] == []
        for field, value in [("query", ""), ("documents", "a"), ("documents", [1]), ("top_n", 0), ("stream", True)]:
            assert rerank(gateway, **{field: value})["error"]["param"] == field
        assert "/v1/rerank" in gateway.call("POST", "/v1/embeddings", {})[1]["error"]["message"]


def long_documents_are_truncated_and_an_abandoned_ranking_stops():
    long = "Paris, déjà capitale 巴黎 [SEP] " * 2000
    with Gateway("reranker", "--rerank --concurrent-requests 1").start() as gateway:
        for fields in [{"query": long}, {"documents": ["a", "b", long], "truncation": False}]:
            assert rerank(gateway, **fields)["error"]["code"] == "context_length_exceeded"
        assert gateway.usage() == (0, 0)
        assert 500 < rerank(gateway, documents=[long])["usage"]["total_tokens"] <= 512
        assert 15 < rerank(gateway, documents=[long], max_tokens_per_doc=10)["usage"]["total_tokens"] <= 20
        connection = gateway.send("POST", "/v1/rerank", REQUEST | {"documents": ["word " * 50] * 2000})
        until(lambda: gateway.usage()[0] > 600)
        connection.close()
        until(lambda: "results" in rerank(gateway))
        assert gateway.usage()[0] < 50_000


if __name__ == "__main__":
    globals()[sys.argv[1]]()
