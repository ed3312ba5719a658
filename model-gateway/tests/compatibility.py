"""Checks that each field is honoured or refused. The toy model's answers have a form only if one is enforced."""

import http.client
import json
import re
import sys

from gateway import Gateway, failure, until

# This template has reasoning and no tools, and is as strict about roles as those of many real models.
STRICT_TEMPLATE = """{% for m in messages %}{% if m.role == "system" and not loop.first %}
{{- raise_exception("The system message must come first") }}{% endif %}<|im_start|>{{ m.role }}
{% if m.reasoning_content %}<think>{{ m.reasoning_content }}</think>{% endif %}{{ m.content }}<|im_end|>
{% endfor %}{% if add_generation_prompt %}<|im_start|>assistant
<think>{% if enable_thinking is false %}</think>{% endif %}{% endif %}"""


def record(**properties):
    return {"type": "object", "properties": properties, "required": list(properties)}


def function(name, parameters=None, **more):
    return {"type": "function", "function": {"name": name, "parameters": parameters} | more}


def schema_format(schema):
    return {"type": "json_schema", "json_schema": {"name": "x", "schema": schema}}


NESTED = record(z={"$ref": "#/$defs/Z"}, pattern={"const": 1}) | {"$defs": {"Z": {"const": "}é"}}}
NESTED_ITEMS = [("z", "}é"), ("pattern", 1)]


def a_forced_function_is_called_by_any_model():
    for template in [None, STRICT_TEMPLATE]:
        with Gateway("toy", template=template).start() as gateway:
            request = {"tools": [function("f"), function("g", NESTED)], "max_tokens": 900, "reasoning_effort": "none"}
            allowed = {"type": "allowed_tools", "allowed_tools": {"mode": "required", "tools": [function("g")]}}
            for tool_choice in [allowed, function("g")]:
                (choice,) = gateway.chat(**request, tool_choice=tool_choice).choices
                call = choice.message.tool_calls[0].function
                assert (call.name, list(json.loads(call.arguments).items())) == ("g", NESTED_ITEMS), choice
            assert (choice.finish_reason, choice.message.content) == ("tool_calls", None)
            (call,) = gateway.chat(**request, tool_choice=function("f")).choices[0].message.tool_calls
            assert json.loads(call.function.arguments) == {}
            assert re.fullmatch("[a-z0-9]{9}", call.id)
            described = request | {"tools": [function("f", description="a" * 500)]}
            assert gateway.chat(**described, tool_choice="required").usage.prompt_tokens > 500
            assert failure(gateway.chat, **request, tool_choice=function("h")).param == "tool_choice"
            assert failure(gateway.chat, **request, response_format=schema_format(NESTED)).param == "response_format"
            assert not template or "must name one" in failure(gateway.chat, **request, tool_choice="required").message


def a_schema_is_enforced_or_refused_before_any_token():
    with Gateway("toy").start() as gateway:
        unenforceable = [
            {"pattern": pattern} for pattern in ["^(?!a).$", r"^(a)\1$", r"\ba", "^a{2000}$", "^*+[", "a^b"]
        ]
        unenforceable += [{"maxLength": 2000}, {"enum": []}]
        schemas = [record(a={"type": "string"} | constraint) for constraint in unenforceable]
        for schema in schemas:
            assert failure(gateway.chat, response_format=schema_format(schema)).param == "response_format"
            assert failure(gateway.chat, tools=[function("f", schema, strict=True)]).param == "tools"
        for impossible in [
            {"type": "integer", "minimum": 5, "maximum": 2},
            {"type": ["integer", "null"], "exclusiveMinimum": 0, "exclusiveMaximum": 1},
            {"type": "string", "minLength": 3, "maxLength": 2},
            {"type": "array", "items": {}, "maxItems": -1},
        ]:
            assert "no value satisfies" in failure(gateway.chat, tools=[function("f", record(a=impossible))]).message
        assert gateway.usage() == (0, 0)
        schemas += [
            record(a={"type": "array", "items": {"$ref": "#"}, "maxItems": 1990}),
            record(a={"type": "integer", "minimum": -(2**63), "maximum": 2**63 - 1}),
            record(a={"$ref": "#/components/A"}) | {"components": {"A": {"pattern": r"^\d$"}}},
        ]
        for schema in schemas:
            answer = gateway.chat(tools=[function("f", schema)], tool_choice=function("f"), max_tokens=99)
            assert '"a"' in answer.choices[0].message.tool_calls[0].function.arguments
        for pattern in [
            r"^\d{5}$",
            r"^\+33\s\d(?:[ .\-]\d\d){4}$",
            r"^[\w.-]{1,4}@\w{2}\.(fr|eu|)$",
            r"^https?:\/\/\S{3}\D\W$",
            r'^"\\\n["\\]{3}.{2,3}?[^a-z]$',
            r"^é{2}\u20ac[\]^&~-]$",
            r"^ab$|^ac$|^$",
        ]:
            response_format = schema_format(record(a={"anyOf": [{"type": "string", "pattern": pattern}]}))
            for seed in range(3):
                answer = gateway.chat(response_format=response_format, max_tokens=300, temperature=1, seed=seed)
                assert re.search(pattern, json.loads(answer.choices[0].message.content)["a"], re.ASCII), answer
        open_ended = gateway.chat(response_format=schema_format(record(a={"pattern": r"^\d-"})), max_tokens=99)
        assert re.search(r'"\d-\w', open_ended.choices[0].message.content), open_ended
    # These markers select the engine's own code for Kimi's models, which has no support for schemas.
    markers = "{# <|tool_calls_section_begin|> <|tool_call_begin|> #}"
    prompt = "{% if add_generation_prompt %}<|im_assistant|>assistant<|im_middle|>{% endif %}"
    with Gateway("toy", template=markers + "{{ messages[0].content }}" + prompt).start() as gateway:
        assert "chat template" in failure(gateway.chat, response_format=schema_format(NESTED)).message


def reasoning_follows_its_settings():
    with Gateway("toy", template=STRICT_TEMPLATE).start() as gateway:

        def reasoning(**fields):
            message = gateway.chat(max_tokens=200, extra_body=fields).choices[0].message
            return len(message.model_extra.get("reasoning_content", ""))

        assert reasoning() == reasoning(reasoning_effort="high") == 200
        assert 120 < reasoning(reasoning_effort="minimal") < 136
        assert reasoning(reasoning_effort="none") == reasoning(chat_template_kwargs={"enable_thinking": False}) == 0
        assert failure(reasoning, reasoning_effort="some").param == "reasoning_effort"

        responses = gateway.client(_strict_response_validation=True).responses
        for summary in [None, "auto"]:
            settings = {"model": "m", "max_output_tokens": 200, "reasoning": {"effort": "minimal", "summary": summary}}
            *_, last = responses.create(input="a", stream=True, **settings)
            thought, message = last.response.output
            assert len((thought.summary if summary else thought.content)[0].text) > 120 and message.content[0].text
            assert responses.create(input=["a", thought, message, "b"], **settings).usage.input_tokens > 200

        system, user = {"role": "system", "content": "a"}, {"role": "user", "content": "b"}
        gateway.chat(messages=[system, system, user], logit_bias={}, tools=[], modalities=["text"], seed=2**40)
        error = failure(gateway.chat, messages=[user, system, user])
        assert error.status_code == 400 and "must come first" in error.message
    always_reasons = STRICT_TEMPLATE.replace("{% if enable_thinking is false %}</think>{% endif %}", "{{ '\\n' }}")
    with Gateway("toy", template=always_reasons).start() as gateway:
        assert gateway.chat(reasoning_effort="none", max_tokens=50).choices[0].message.content


def responses_equal_chat_completions():
    with Gateway("toy", "--parallel 1 --max-output-tokens 400").start() as gateway:
        responses = gateway.client(_strict_response_validation=True).responses
        request = {"model": "m", "input": "Hello", "temperature": 0}
        for field, value in [
            ("previous_response_id", "resp_1"),
            ("background", True),
            ("truncation", "auto"),
            ("max_output_tokens", 0),
            ("n_predict", 9),
            ("include", ["message.output_text.logprobs"]),
            ("tools", [{"type": "web_search"}]),
            ("input", None),
            ("input", [{"type": "item_reference", "id": "msg_1"}]),
            ("input", [{"role": "user", "content": [{"type": "input_image", "image_url": "data:,"}]}]),
        ]:
            assert failure(responses.create, **request, extra_body={field: value}).param == field
        assert failure(responses.create, **request, text={"verbosity": "low"}).param == "text.verbosity"
        assert failure(responses.create, model="m", input="a" * 5000, stream=True).code == "context_length_exceeded"

        chat = gateway.chat(key="b", max_tokens=None)
        whole = responses.create(**request, max_output_tokens=10**6, truncation="disabled", include=[])
        assert (whole.output_text, whole.status) == (chat.choices[0].message.content, "incomplete")
        assert gateway.usage() == gateway.usage("b") == (whole.usage.input_tokens, whole.usage.output_tokens)

        with responses.stream(
            **request, text={"format": {"type": "json_schema", "name": "x", "schema": NESTED}}
        ) as stream:
            events, text = list(stream), stream.get_final_response().output_text
        assert [event.sequence_number for event in events] == list(range(len(events)))
        assert text == "".join(getattr(event, "delta", "") for event in events)
        assert list(json.loads(text).items()) == NESTED_ITEMS

        request["tools"] = [{"type": "function", "name": "g", "parameters": NESTED, "strict": False}]
        *_, last = responses.create(**request, tool_choice={"type": "function", "name": "g"}, stream=True)
        (call,) = last.response.output
        result = {"type": "function_call_output", "call_id": call.call_id, "output": "42"}
        turn = responses.create(**request | {"input": ["Hello", call, result]}, instructions="Be brief")
        messages = [
            {"role": "system", "content": "Be brief"},
            {"role": "user", "content": "Hello"},
            {"role": "assistant", "tool_calls": [function("g", arguments=call.arguments)]},
            {"role": "tool", "content": "42"},
        ]
        assert (
            turn.usage.input_tokens
            == gateway.chat(messages=messages, tools=[function("g", NESTED)]).usage.prompt_tokens
        )

    with Gateway("smol", "--tokens-per-minute 1").start() as gateway:
        create = gateway.client().responses.create
        stream = create(model="m", input="Tell a long story", temperature=0, stream=True)
        until(lambda: gateway.usage()[1])
        assert failure(create, model="m", input="a").status_code == 429
        gateway.set_keys("b")
        assert failure(list, stream).code == "invalid_api_key"


def stream_options_are_honoured_and_refused_messages_get_advice():
    refusal = "{% if m.role == 'system' and not loop.first %}{{ raise_exception('No.') }}{% endif %}"
    with Gateway(
        "toy", template="{% for m in messages %}" + refusal + "{{ m.content }}{% endfor %}"
    ).start() as gateway:
        chunks = gateway.chat(stream=True, stream_options={"continuous_usage_stats": True})
        assert [chunk.usage.completion_tokens for chunk in chunks if chunk.choices[0].delta.content] == [1, 2, 3, 4]
        assert failure(gateway.chat, stream=True, stream_options={"other": True}).param == "stream_options"
        messages = [{"role": role, "content": "a"} for role in ["user", "developer", "user"]]
        assert "only at the start" in failure(gateway.chat, messages=messages).message


def web_pages_may_call_the_api():
    with Gateway("toy").start() as gateway:
        for path in ["/v1/chat/completions", "/v1/responses", "/v1/models"]:
            connection = http.client.HTTPConnection(gateway.address)
            connection.request(
                "OPTIONS", path, headers={"Access-Control-Request-Headers": "authorization,x-stainless-os"}
            )
            preflight = connection.getresponse()
            assert (preflight.status, preflight.headers["Access-Control-Allow-Headers"]) == (
                204,
                "authorization,x-stainless-os",
            )
            for response in [preflight, *(gateway.send("GET", path, key=key).getresponse() for key in ["a", None])]:
                assert response.headers["Access-Control-Allow-Origin"] == "*"


if __name__ == "__main__":
    globals()[sys.argv[1]]()
