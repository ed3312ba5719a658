// Service accounts and their keys. Keys are generated in the browser; the private key is downloaded and never sent to the server.

import { useState } from "preact/hooks";
import { create } from "../api/call";
import { change, withSpec } from "../api/change";
import { collection } from "../api/path";
import type { AccountKey, ServiceAccount } from "../api/resource";
import { ChangeButton } from "../components/action-buttons";
import { DialogButton } from "../components/dialog";
import { createSnippets, writeSnippets } from "../components/commands";
import { NameField } from "../components/field";
import { download } from "../components/download";
import { dialog } from "../components/opening";
import { t } from "../locales/tenant";

async function makeKey(): Promise<{ x: string; pem: string }> {
  // Web Crypto is only available over TLS. Older browsers also lack Ed25519.
  if (!globalThis.crypto?.subtle) throw new Error(t.keysNeedTls);
  const pair = (await crypto.subtle.generateKey("Ed25519", true, ["sign", "verify"])) as CryptoKeyPair;
  const { x } = await crypto.subtle.exportKey("jwk", pair.publicKey);
  const bytes = new Uint8Array(await crypto.subtle.exportKey("pkcs8", pair.privateKey));
  const text = btoa(String.fromCharCode(...bytes)).replace(/(.{64})(?=.)/g, "$1\n");
  return { x: x!, pem: `-----BEGIN PRIVATE KEY-----\n${text}\n-----END PRIVATE KEY-----\n` };
}

const today = () => new Date().toISOString().slice(0, 10);
const publicKey = (kid: string, x: string) => ({ kid, kty: "OKP", crv: "Ed25519", x });

/** Generates a key pair, and downloads the private key once the public key has been added to the account. */
async function issue(file: string, write: (x: string) => Promise<void>): Promise<void> {
  const { x, pem } = await makeKey();
  await write(x);
  download(`${file}.pem`, pem, "application/x-pem-file");
}

export const NewAccount = dialog(({ tenant }: { tenant: string }) => {
  const [name, setName] = useState("");
  const ref = `${collection("service-accounts", { tenant })}/${name}`;
  const kid = today();
  const body = (x: string) => ({ spec: { keys: [publicKey(kid, x)] } });
  return (
    <DialogButton
      label={t.createServiceAccount}
      confirm={t.create}
      snippets={createSnippets({ ref, body: body("PUBLIC-KEY") })}
      task={() => issue(`${tenant}-${name}-${kid}`, (x) => create(ref, body(x)))}
    >
      <NameField value={name} onValue={setName} hint={t.serviceAccountHint} />
    </DialogButton>
  );
});

const keysOf = (view: ServiceAccount) => view.spec.keys ?? [];
const withKeys = (view: ServiceAccount, keys: AccountKey[]) => withSpec(view, { keys });

export function AddKey({ view }: { view: ServiceAccount }) {
  const { tenant, name, ref } = view.metadata;
  let kid = today();
  for (let count = 2; keysOf(view).some((key) => key.kid === kid); count++) kid = `${today()}-${count}`;
  const added = (x: string) => (now: ServiceAccount) => withKeys(now, [...keysOf(now), publicKey(kid, x)]);
  return (
    <DialogButton
      label={t.addKey}
      kind="quiet"
      title={t.addKeyTitle(name)}
      confirm={t.create}
      snippets={writeSnippets("service-account", ref, added("PUBLIC-KEY")(view))}
      task={() => issue(`${tenant}-${name}-${kid}`, (x) => change(ref, added(x)))}
    >
      <p>{t.addKeyHint}</p>
    </DialogButton>
  );
}

export function Keys({ view }: { view: ServiceAccount }) {
  if (!keysOf(view).length) return <>–</>;
  const without = (kid: string) => (now: ServiceAccount) =>
    withKeys(
      now,
      keysOf(now).filter((key) => key.kid !== kid),
    );
  return (
    <ul class="plain">
      {keysOf(view).map(({ kid }) => (
        <li key={kid} class="row">
          {kid}
          <ChangeButton view={view} label={t.revoke} kind="quiet" danger title={t.revokeKeyTitle(kid)} edit={without(kid)}>
            <p>{t.revokeKeyHint}</p>
          </ChangeButton>
        </li>
      ))}
    </ul>
  );
}
