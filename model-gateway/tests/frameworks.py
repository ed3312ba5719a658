"""Uses the gateway through client frameworks with their defaults. Only the temperature is set, to fix the answers."""

import os
import sys
from contextlib import contextmanager

from pydantic import BaseModel, Field

from gateway import Gateway

QUESTION = "What is the capital of France?"
FACT = "Extract the address: she lives in Paris, postcode 75001."
TOO_LONG = "1 " * 5000


class Address(BaseModel):
    city: str = Field(max_length=20)
    postcode: str = Field(pattern=r"^\d{5}$")


@contextmanager
def endpoint(flags="", model="smol"):
    with Gateway(model, flags).start() as gateway:
        os.environ.update(OPENAI_BASE_URL=f"http://{gateway.address}/v1", OPENAI_API_KEY="secret-a")
        yield gateway


@contextmanager
def raises(expected):
    try:
        yield
    except expected:
        return
    raise AssertionError(f"no {expected.__name__}")


def pydantic_ai_works():
    from pydantic_ai import Agent, NativeOutput

    with endpoint() as gateway:
        for model in ["openai:m", "openai-chat:m"]:
            agent, before = Agent(model, instructions="Be brief.", model_settings={"temperature": 0}), gateway.usage()
            first = agent.run_sync(QUESTION)
            assert "Paris" in first.output and gateway.usage()[1] - before[1] == first.usage.output_tokens
            assert agent.run_stream_sync(QUESTION).get_output() == first.output
            for output_type in [NativeOutput(Address), Address]:
                result = agent.run_sync(FACT, output_type=output_type, message_history=first.all_messages())
                assert isinstance(result.output, Address)
            assert agent.run_sync(QUESTION, message_history=result.all_messages(), output_type=Address).output.city


def instructor_works():
    import instructor

    request = {"messages": [{"role": "user", "content": FACT}], "response_model": Address, "temperature": 0}
    with endpoint():
        client = instructor.from_provider("openai/m")
        whole = client.create(**request)
        *_, last = client.create_partial(**request)
        assert whole.postcode.isdigit() and last.postcode.isdigit()


def langchain_works():
    from langchain_core.exceptions import ContextOverflowError
    from langchain_openai import ChatOpenAI, OpenAI, OpenAIEmbeddings

    with endpoint():
        for options in [{}, {"use_responses_api": True}]:
            model = ChatOpenAI(model="m", temperature=0, **options)
            assert "Paris" in "".join(chunk.text for chunk in model.stream(QUESTION))
            for method in ["json_schema", "function_calling"]:
                assert isinstance(model.with_structured_output(Address, method=method).invoke(FACT), Address)
            with raises(ContextOverflowError):
                model.invoke(TOO_LONG)
        assert OpenAI(model="m", temperature=0).invoke("1, 2, 3, 4, 5, 6,", stop=[", 9"]) == " 7, 8"
    with endpoint("--embeddings --pooling mean --context-tokens 256"):
        assert len(OpenAIEmbeddings(model="m", dimensions=8, check_embedding_ctx_length=False).embed_query("a")) == 8


def litellm_works():
    # Otherwise it would download a price list.
    os.environ["LITELLM_LOCAL_MODEL_COST_MAP"] = "True"
    import litellm

    def complete(text, **fields):
        return litellm.completion("openai/m", [{"role": "user", "content": text}], temperature=0, **fields)

    with endpoint():
        assert "Paris" in "".join(chunk.choices[0].delta.content or "" for chunk in complete(QUESTION, stream=True))
        Address.model_validate_json(complete(FACT, response_format=Address).choices[0].message.content)
        assert "Paris" in litellm.responses(QUESTION, "openai/m", temperature=0).output_text
        with raises(litellm.ContextWindowExceededError):
            complete(TOO_LONG)
        with raises(litellm.AuthenticationError):
            complete(QUESTION, api_key="wrong")
    with endpoint("--embeddings --pooling mean --context-tokens 256"):
        assert len(litellm.embedding("openai/m", ["a", "b"]).data) == 2
    with endpoint("--rerank", "reranker") as gateway:
        for provider, path in [("cohere", ""), ("jina_ai", "/v1"), ("hosted_vllm", "/v1")]:
            access = {"api_base": f"http://{gateway.address}{path}", "api_key": "secret-a"}
            ranking = litellm.rerank(f"{provider}/m", QUESTION, [FACT, "The capital of France is Paris."], **access)
            assert ranking.results[0]["index"] == 1


if __name__ == "__main__":
    os.environ["no_proxy"] = "127.0.0.1"
    globals()[sys.argv[1]]()
