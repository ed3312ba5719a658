// A chat to try an endpoint's model. The model's output is untrusted, and is rendered as plain text.

import { useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import { usePermissionError, writePermission } from "../../api/dry-run";
import type { ModelEndpoint } from "../../api/resource";
import { Button, ErrorNotice } from "../../components/button";
import { useTask } from "../../components/dialog";
import { NumberField, TextArea, TextField } from "../../components/field";
import { number } from "../../components/format";
import { Section } from "../../components/section";
import { t } from "../../locales/endpoints";
import { useConversation, type Turn } from "./conversation";
import { instanceOf } from "./gateway";
import type { Keyring } from "./keys";
import type { KnownKey } from "./secrets";

/** Short enough that a model on CPUs finishes within minutes. */
const DEFAULT_MAX_TOKENS = "1024";

type Conversation = ReturnType<typeof useConversation>;

export function Chat({ view, keyring }: { view: ModelEndpoint; keyring: Keyring }) {
  const conversation = useConversation();
  const key = keyring.keys.at(-1);
  const hasPrompted = useRef(false);
  hasPrompted.current ||= !key;
  return (
    <Section title={t.tryModel}>
      <div class="panel">
        {conversation.turns.length > 0 && <Transcript model={view.metadata.name} conversation={conversation} />}
        <ErrorNotice>{conversation.problem}</ErrorNotice>
        {key ? (
          <Composer view={view} apiKey={key} followsPrompt={hasPrompted.current} conversation={conversation} />
        ) : (
          <KeyPrompt view={view} keyring={keyring} />
        )}
        <small>{t.chatPrivacy}</small>
      </div>
    </Section>
  );
}

function Transcript({ model, conversation: { turns, isAnswering } }: { model: string; conversation: Conversation }) {
  const log = useRef<HTMLDivElement>(null);
  // Follow the answer, unless the user has scrolled up to read.
  const isFollowing = useRef(true);
  useLayoutEffect(() => void (isFollowing.current = true), [turns.length]);
  useLayoutEffect(() => void (isFollowing.current && log.current?.scrollTo(0, log.current.scrollHeight)));
  return (
    // `aria-busy` makes screen readers announce the whole answer, instead of each token.
    <div
      class="transcript"
      role="log"
      aria-label={t.conversation}
      aria-busy={isAnswering}
      tabIndex={0}
      ref={log}
      onScroll={({ currentTarget: box }) => (isFollowing.current = box.scrollHeight - box.scrollTop - box.clientHeight < 40)}
    >
      {turns.map((turn, at) => (
        <Exchange key={at} model={model} turn={turn} isRunning={isAnswering && at === turns.length - 1} />
      ))}
    </div>
  );
}

function Exchange({ model, turn, isRunning }: { model: string; turn: Turn; isRunning: boolean }) {
  const { question, answer, reasoning, usage, ending } = turn;
  const notes = [
    ending && t.endings[ending],
    usage && t.tokenCounts(number(usage.prompt_tokens), number(usage.completion_tokens)),
  ];
  return (
    <>
      <div class="question">
        <b>{t.you}</b>
        <p dir="auto">{question}</p>
      </div>
      <div class="answer">
        <b>{model}</b>
        {reasoning && (
          <details>
            <summary>{t.reasoning}</summary>
            <p dir="auto">{reasoning}</p>
          </details>
        )}
        {answer ? <p dir="auto">{answer}</p> : isRunning && <p class="waiting">{t.awaitingAnswer}</p>}
        <small>{notes.filter(Boolean).join(" · ")}</small>
      </div>
    </>
  );
}

interface ComposerProps {
  view: ModelEndpoint;
  apiKey: KnownKey;
  conversation: Conversation;
  /** Whether the form replaces the key prompt, instead of appearing with the page. */
  followsPrompt: boolean;
}

function Composer({ view, apiKey, conversation, followsPrompt }: ComposerProps) {
  const [text, setText] = useState("");
  const [systemPrompt, setSystemPrompt] = useState("");
  const [maxTokens, setMaxTokens] = useState(DEFAULT_MAX_TOKENS);
  const hint = useId();
  const form = useRef<HTMLFormElement>(null);
  const { isAnswering, turns } = conversation;
  // Take over the focus from the key prompt, unless the notice of a new key needs it.
  useLayoutEffect(() => void (followsPrompt && !apiKey.isShown && form.current?.querySelector("textarea")?.focus()), []);
  const instance = instanceOf(view);
  // An endpoint in the state `error` may still answer, for example with an expired certificate. If not, the attempt shows why.
  const isReady = instance && ["active", "error"].includes(view.status.state);
  const disabledReason = usePermissionError(instance?.consolePermission) ?? (isReady ? undefined : t.endpointNotReady);
  const submit = async (event: Event) => {
    event.preventDefault();
    if (!instance || disabledReason || isAnswering || !text.trim()) return;
    setText("");
    const settings = { systemPrompt: systemPrompt.trim(), maxTokens: Number(maxTokens) || undefined };
    const isAccepted = await conversation.ask({ instance, secret: apiKey.secret, model: view.metadata.name, text, ...settings });
    if (!isAccepted) setText((typed) => typed || text);
  };
  const sendOnEnter = (event: KeyboardEvent) => {
    if (event.key !== "Enter" || event.shiftKey || event.isComposing) return;
    event.preventDefault();
    form.current?.requestSubmit();
  };
  return (
    <form class="composer" ref={form} onSubmit={submit}>
      <label class="field">
        <span>{t.message}</span>
        <textarea
          rows={2}
          value={text}
          aria-describedby={hint}
          onInput={(event) => setText(event.currentTarget.value)}
          onKeyDown={sendOnEnter}
        />
        <small id={hint}>{t.messageHint}</small>
      </label>
      <div class="row">
        {/* One button has both roles, so it keeps the keyboard focus. */}
        <Button
          kind="main"
          disabledReason={!isAnswering && disabledReason}
          onClick={isAnswering ? conversation.stop : () => form.current?.requestSubmit()}
        >
          {isAnswering ? t.stop : t.send}
        </Button>
        {turns.length > 0 && !isAnswering && <Button onClick={conversation.clear}>{t.newConversation}</Button>}
        <small class="end">{t.usingKey(apiKey.name)}</small>
      </div>
      <details>
        <summary>{t.chatOptions}</summary>
        <div class="columns">
          <TextArea label={t.systemPrompt} rows={2} value={systemPrompt} onValue={setSystemPrompt} />
          <NumberField label={t.maxAnswerTokens} value={maxTokens} onValue={setMaxTokens} />
        </div>
      </details>
    </form>
  );
}

/** Returns a name for a key that the chat creates. It tells later readers of the list where the key came from. */
function chatKeyName({ spec }: ModelEndpoint): string {
  const base = `web-console-${new Date().toISOString().slice(0, 10)}`;
  let name = base;
  for (let count = 2; spec.apiKeys?.some((key) => key.name === name); count++) name = `${base}-${count}`;
  return name;
}

function KeyPrompt({ view, keyring }: { view: ModelEndpoint; keyring: Keyring }) {
  const [pasted, setPasted] = useState("");
  const { busy, problem, run } = useTask();
  const adopt = (event: Event) => {
    event.preventDefault();
    void run(async () => keyring.adopt(pasted.trim()) || Promise.reject(new Error(t.unknownKey)));
  };
  return (
    <form onSubmit={adopt}>
      <p>{t.chatNeedsKey}</p>
      <div class="row tools">
        <TextField
          label={t.pasteKey}
          type="password"
          required
          autocomplete="off"
          placeholder="sk-…"
          value={pasted}
          onValue={setPasted}
        />
        <Button type="submit">{t.useKey}</Button>
        <Button
          kind="main"
          busy={busy}
          requires={writePermission(view.metadata.ref)}
          disabledReason={Boolean(view.metadata.deletedAt) && t.errors.deleting}
          onClick={() => void run(() => keyring.create(chatKeyName(view), false))}
        >
          {t.createChatKey}
        </Button>
      </div>
      <ErrorNotice>{problem}</ErrorNotice>
    </form>
  );
}
