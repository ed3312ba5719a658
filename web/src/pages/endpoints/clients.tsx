// Ready-made settings for the clients of an endpoint. They take the API key from the environment, so they never contain one.

import { useState } from "preact/hooks";
import type { ModelEndpoint } from "../../api/resource";
import { Button } from "../../components/button";
import { CopyButton, cliIn, command } from "../../components/commands";
import { Section } from "../../components/section";
import { t } from "../../locales/endpoints";

type Task = keyof typeof t.tasks;

/** Returns the route and body of an example request, and the Python code that sends it. */
function exampleRequest(task: Task, model: string): { route: string; body: object; call: string[] } {
  switch (task) {
    case "chat":
      return {
        route: "chat/completions",
        body: { model, messages: [{ role: "user", content: "Hello" }] },
        call: [
          "answer = client.chat.completions.create(",
          `    model="${model}",`,
          `    messages=[{"role": "user", "content": "Hello"}],`,
          ")",
          "print(answer.choices[0].message.content)",
        ],
      };
    case "embeddings":
      return {
        route: "embeddings",
        body: { model, input: "Hello" },
        call: [`result = client.embeddings.create(model="${model}", input="Hello")`, "print(result.data[0].embedding)"],
      };
    case "rerank": {
      const body = { model, query: "capital of France", documents: ["Berlin", "Paris"] };
      // OpenAI's library has no method for this route.
      const call = [
        `body = ${JSON.stringify(body, null, 4)}`,
        `ranking = client.post("/rerank", body=body, cast_to=object)`,
        `print(ranking["results"])`,
      ];
      return { route: "rerank", body, call };
    }
  }
}

function examples(url: string, model: string, task: Task): [title: string, text: string][] {
  const { route, body, call } = exampleRequest(task, model);
  const curl = [
    command("curl", `${url}/${route}`),
    `-H "Authorization: Bearer $OPENAI_API_KEY"`,
    command("-H", "Content-Type: application/json"),
    command("-d", JSON.stringify(body)),
  ];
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
  const all = examples(status.url, metadata.name, status.reranker ? "rerank" : (status.task ?? "chat"));
  const text = all[chosen]?.[1] ?? "";
  const address = status.publicAddress ?? status.address;
  const connect = cliIn(metadata, "endpoint", "connect", metadata.name);
  return (
    <Section title={t.clientSettings}>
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
    </Section>
  );
}
