// Streams a chat completion from an endpoint's gateway. Browsers cannot reach an internal endpoint, so the request goes through
// the `http` console of its instance.

import type { RequiredPermission } from "../../api/dry-run";
import { nameOf, resolve, type Scope } from "../../api/path";
import type { ModelEndpoint } from "../../api/resource";
import { t } from "../../locales/endpoints";
import { localiseMessage } from "../../messages";
import { consolePermission } from "../instances/actions";
import { openConsole } from "../instances/console-socket";
import { ConnectionClosed, MalformedResponse, postJson } from "./http";

export interface EndpointInstance {
  scope: Scope;
  name: string;
  consolePermission: RequiredPermission;
}

/** Returns the instance that serves an endpoint, unless it is being created or replaced. */
export function instanceOf({ metadata: { tenant = "", workspace }, status }: ModelEndpoint): EndpointInstance | undefined {
  const scope = { tenant, workspace };
  const ref = resolve(status.instanceRef, scope, "instances");
  return ref ? { scope, name: nameOf(ref), consolePermission: consolePermission({ metadata: { ref } }) } : undefined;
}

export interface ChatRequest {
  model: string;
  messages: { role: "system" | "user" | "assistant"; content: string }[];
  max_tokens?: number;
}

export interface TokenUsage {
  prompt_tokens: number;
  completion_tokens: number;
}

/** An event of a streamed completion, or the body of an error response. */
export interface ChatEvent {
  choices?: { delta?: { content?: string | null; reasoning_content?: string | null }; finish_reason?: string | null }[];
  usage?: TokenUsage | null;
  error?: { code?: string; message?: string };
}

/** Parses an event, and throws the error that it reports, if any. */
async function parseEvent(json: string): Promise<ChatEvent> {
  const event = JSON.parse(json) as ChatEvent;
  if (!event.error) return event;
  const { code = "", message } = event.error;
  throw new Error(Object.hasOwn(t.gatewayErrors, code) ? t.gatewayErrors[code] : await localiseMessage(String(message)));
}

/** Yields the events of an answer. Aborting closes the connection, which makes the gateway cancel the request. */
export async function* streamChat(
  { scope, name }: EndpointInstance,
  token: string,
  request: ChatRequest,
  signal: AbortSignal,
): AsyncGenerator<ChatEvent> {
  const socket = await openConsole("http", scope, name);
  try {
    signal.throwIfAborted();
    const json = { ...request, stream: true, stream_options: { include_usage: true } };
    const { status, body } = await postJson(socket, { path: "/v1/chat/completions", token, json }, signal);
    let pending = "";
    for await (const text of body) {
      pending += text;
      if (status !== 200) continue;
      // The gateway writes each server-sent event on one line. The last line may be incomplete.
      const lines = pending.split("\n");
      pending = lines.pop() ?? "";
      for (const line of lines.filter((line) => line.startsWith("data:"))) {
        const data = line.slice("data:".length).trim();
        if (data === "[DONE]") return;
        yield await parseEvent(data);
      }
    }
    if (status === 200) throw new ConnectionClosed();
    await parseEvent(pending);
    throw new MalformedResponse();
  } catch (error) {
    if (error instanceof ConnectionClosed)
      throw new Error(error.message ? await localiseMessage(error.message) : t.connectionBroken);
    throw error instanceof MalformedResponse || error instanceof SyntaxError ? new Error(t.unreadableAnswer) : error;
  } finally {
    socket.close();
  }
}
