// Ready-made settings for the clients of an endpoint. They take the API key from the environment, so they never contain one.

import { useState } from "preact/hooks";
import type { ModelEndpoint } from "../../api/resource";
import { Button } from "../../components/button";
import { CopyButton, command, scopeFlags } from "../../components/commands";
import { t } from "../../locales/endpoints";

function examples(url: string, model: string, isChat: boolean): [title: string, text: string][] {
  const [route, body] = isChat
    ? ["chat/completions", { model, messages: [{ role: "user", content: "Hello" }] }]
    : ["embeddings", { model, input: "Hello" }];
  const curl = [
    command("curl", `${url}/${route}`),
    `-H "Authorization: Bearer $OPENAI_API_KEY"`,
    command("-H", "Content-Type: application/json"),
    command("-d", JSON.stringify(body)),
  ];
  const call = isChat
    ? [
        "answer = client.chat.completions.create(",
        `    model="${model}",`,
        `    messages=[{"role": "user", "content": "Hello"}],`,
        ")",
        "print(answer.choices[0].message.content)",
      ]
    : [`result = client.embeddings.create(model="${model}", input="Hello")`, "print(result.data[0].embedding)"];
  const python = ["from openai import OpenAI", "", `client = OpenAI(base_url=${JSON.stringify(url)})`, ...call];
  const variables = [`OPENAI_BASE_URL=${url}`, "OPENAI_API_KEY=sk-...", `OPENAI_MODEL=${model}`];
  return [
    ["curl", curl.join(" \\\n  ")],
    ["Python", python.join("\n")],
    [t.environment, variables.map((variable) => command("export", variable)).join("\n")],
  ];
}

export function ClientSettings({ view: { metadata, spec, status } }: { view: ModelEndpoint }) {
  const [chosen, choose] = useState(0);
  if (!status.url) return null;
  const all = examples(status.url, metadata.name, status.task !== "embeddings");
  const text = all[chosen]?.[1] ?? "";
  const address = status.publicAddress ?? status.address;
  const connect = command("rempart", "endpoint", "connect", metadata.name, ...scopeFlags(metadata));
  return (
    <section>
      <h2>{t.clientSettings}</h2>
      <div class="panel">
        <div class="row">
          {all.map(([title], at) => (
            <Button key={title} kind="tab" pressed={at === chosen} onClick={() => choose(at)}>
              {title}
            </Button>
          ))}
          <span class="end">
            <CopyButton text={text} />
          </span>
        </div>
        <pre tabIndex={0}>
          <code>{text}</code>
        </pre>
        <p>
          {t.keyVariableHint} {address && !status.url.includes(address) && t.dnsHint(status.url.split("/")[2] ?? "", address)}
        </p>
        {!spec.publicIp && (
          <div>
            <p>{t.internalHint}</p>
            <div class="row">
              <code>{connect}</code>
              <CopyButton text={connect} />
            </div>
          </div>
        )}
      </div>
    </section>
  );
}
