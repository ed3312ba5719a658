// Lists, adds and revokes the API keys of an endpoint, and shows new ones once.

import { useEffect, useRef, useState } from "preact/hooks";
import type { ModelEndpoint } from "../../api/resource";
import { runWorkflow, workflowRequest } from "../../api/workflow";
import { RequestButton } from "../../components/action-buttons";
import { Button } from "../../components/button";
import { CopyButton, cliIn } from "../../components/commands";
import { DialogButton } from "../../components/dialog";
import { TextField } from "../../components/field";
import { Table } from "../../components/listing";
import { dialog } from "../../components/opening";
import { Heading } from "../../components/section";
import { t } from "../../locales/endpoints";
import { exampleRecord, generateSecret, knownKeys, recordOf, rememberKey, type KnownKey } from "./secrets";
import { useTokenCounts } from "./tokens";

export interface Keyring {
  /** The endpoint's current keys whose secrets this tab knows, oldest first. */
  keys: readonly KnownKey[];
  /** Generates a key and adds it to the endpoint. Unless `isShown`, only the chat ever has its secret. */
  create: (name: string, isShown: boolean) => Promise<void>;
  /** Remembers a pasted secret. Returns false if it is not one of the endpoint's keys. */
  adopt: (secret: string) => boolean;
  /** Stops showing a new key. The chat can still use it. */
  hide: (key: KnownKey) => void;
}

export function useKeyring(ref: string, view: ModelEndpoint | undefined): Keyring {
  const [, rerender] = useState(0);
  const changed = () => rerender((count) => count + 1);
  const listed = (digest: string) => view?.spec.apiKeys?.find(({ sha256 }) => sha256 === digest);
  return {
    keys: (knownKeys.get(ref) ?? []).filter(({ sha256 }) => listed(sha256)),
    create: async (name, isShown) => {
      const secret = generateSecret();
      await runWorkflow(workflowRequest(ref, "add-key", recordOf(name, secret)));
      rememberKey(ref, name, secret, isShown);
      changed();
    },
    adopt: (secret) => {
      const key = listed(recordOf("", secret).sha256);
      if (key) (rememberKey(ref, key.name, secret, false), changed());
      return key !== undefined;
    },
    hide: (key) => ((key.isShown = false), changed()),
  };
}

/** Shows each new key until the user confirms that they have saved it. */
export function NewKeys({ keyring }: { keyring: Keyring }) {
  const shown = keyring.keys.filter((key) => key.isShown);
  return shown.map((key) => <NewKey key={key.sha256} apiKey={key} onSaved={() => keyring.hide(key)} />);
}

function NewKey({ apiKey: { name, secret }, onSaved }: { apiKey: KnownKey; onSaved: () => void }) {
  const notice = useRef<HTMLDivElement>(null);
  // The button that created the key may be far below, so move the user here.
  useEffect(() => (notice.current?.focus({ preventScroll: true }), notice.current?.scrollIntoView({ block: "center" })), []);
  return (
    <div class="notice good new-key" role="group" aria-label={t.newKeyNotice(name)} tabIndex={-1} ref={notice}>
      <p>{t.newKeyNotice(name)}</p>
      <div class="row">
        <code>{secret}</code>
        <CopyButton text={secret} />
        <span class="end">
          <Button onClick={() => (onSaved(), document.getElementById("main")?.focus({ preventScroll: true }))}>
            {t.keySaved}
          </Button>
        </span>
      </div>
    </div>
  );
}

export function ApiKeys({ view, keyring }: { view: ModelEndpoint; keyring: Keyring }) {
  return (
    <section class="api-keys">
      <Heading title={t.apiKeys} action={<AddKey view={view} keyring={keyring} />} />
      {view.spec.apiKeys?.length ? <KeyTable view={view} /> : <div class="empty">{t.noApiKeys}</div>}
    </section>
  );
}

function KeyTable({ view }: { view: ModelEndpoint }) {
  const counts = useTokenCounts(view);
  return (
    <>
      <Table
        caption={t.apiKeys}
        rows={view.spec.apiKeys ?? []}
        keyOf={(key) => key.name}
        columns={[
          { title: t.name, cell: (key) => key.name },
          { title: t.digest, cell: (key) => <code title={key.sha256}>{key.sha256.slice(0, 16)}…</code>, wide: true },
          ...counts.columns,
          { title: "", cell: (key) => <RevokeKey view={view} name={key.name} /> },
        ]}
      />
      {counts.remark && <p class="notice">{counts.remark}</p>}
      <small>{t.countsHint}</small>
    </>
  );
}

const AddKey = dialog(({ view, keyring }: { view: ModelEndpoint; keyring: Keyring }) => {
  const { metadata } = view;
  const [name, setName] = useState("");
  const shown = name.trim() || "my-app";
  return (
    <DialogButton
      view={view}
      label={t.addApiKey}
      confirm={t.create}
      snippets={{
        rempart: cliIn(metadata, "endpoint", "add-key", metadata.name, shown),
        requests: [workflowRequest(metadata.ref, "add-key", exampleRecord(shown))],
      }}
      requests={[]}
      task={() => keyring.create(name.trim(), true)}
    >
      <TextField
        label={t.name}
        required
        maxLength={64}
        autocomplete="off"
        placeholder="my-app"
        value={name}
        onValue={setName}
        hint={t.keyNameHint}
      />
      <p>{t.addApiKeyHint}</p>
    </DialogButton>
  );
});

function RevokeKey({ view, name }: { view: ModelEndpoint; name: string }) {
  return (
    <RequestButton
      view={view}
      label={t.revoke}
      kind="quiet"
      danger
      title={t.revokeApiKeyTitle(name)}
      request={workflowRequest(view.metadata.ref, "revoke-key", { name })}
      rempart={cliIn(view.metadata, "endpoint", "revoke-key", view.metadata.name, name)}
    >
      <p>{t.revokeApiKeyHint}</p>
    </RequestButton>
  );
}
