// Form fields for the SSH keys of an instance: the tenant's stored keys by name, and pasted public keys.

import { collection } from "../../api/path";
import type { Launch } from "../../api/resource";
import { ErrorNotice } from "../../components/button";
import { NameChoices } from "../../components/choices";
import { TextArea, bindingsOf, type Binding } from "../../components/field";
import { t } from "../../locales/tenant";

export interface KeySelection {
  names: string[];
  /** Public keys, one per line. */
  pasted: string;
}

type KeyOptions = Pick<Launch, "sshKeys" | "sshKeyNames">;

export const NO_KEYS: KeySelection = { names: [], pasted: "" };

/** Returns an error if `text` holds a private key, which must not be sent to the server. */
export const privateKeyError = (text: string) => (text.includes("PRIVATE KEY") ? t.privateKeyPasted : undefined);

/** Returns the selection as fields of a launch or rebuild. */
export function keyOptions({ names, pasted }: KeySelection): KeyOptions {
  const sshKeys = pasted
    .split("\n")
    .map((line) => line.trim())
    .filter((line) => line && !line.startsWith("#"));
  return { ...(names.length > 0 && { sshKeyNames: names }), ...(sshKeys.length > 0 && { sshKeys }) };
}

export const keyFlags = ({ sshKeys, sshKeyNames = [] }: KeyOptions) => [
  ...sshKeyNames.map((name) => `--ssh-key=${name}`),
  Boolean(sshKeys) && "--ssh-key=id_ed25519.pub",
];

interface Props extends Binding<KeySelection> {
  tenant: string;
  /** A hint for the pasted keys that replaces the usual one. */
  hint?: string;
}

export function KeyFields({ tenant, value, onValue, hint = t.sshKeysHint }: Props) {
  const { bind } = bindingsOf(value, onValue);
  return (
    <>
      <NameChoices label={t.storedKeys} collection={collection("ssh-keys", { tenant })} {...bind("names")} />
      <TextArea label={t.sshKeys} placeholder="ssh-ed25519 AAAA…" hint={hint} {...bind("pasted")} />
      <ErrorNotice>{privateKeyError(value.pasted)}</ErrorNotice>
    </>
  );
}
