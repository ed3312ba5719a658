// The tenant's stored SSH public keys, which can be selected by name for new instances.

import { useState } from "preact/hooks";
import { collection } from "../api/path";
import type { SshKey } from "../api/resource";
import { ErrorNotice } from "../components/button";
import { createdColumn, deleteColumn, nameColumn } from "../components/columns";
import { CreateButton } from "../components/create-button";
import { asText } from "../components/draft";
import { NameField, TextArea } from "../components/field";
import { ListFrame } from "../components/list-frame";
import type { Column } from "../components/listing";
import { dialog } from "../components/opening";
import type { Params } from "../components/router";
import { t } from "../locales/tenant";
import { privateKeyError } from "./instances/keys";

const columns: () => Column<SshKey>[] = () => [
  nameColumn(),
  { title: t.fingerprint, cell: ({ status }) => <code>{status.fingerprint}</code> },
  createdColumn(),
  deleteColumn(t.deleteSshKeyHint),
];

export function SshKeys({ params: { tenant = "" } }: { params: Params }) {
  return (
    <ListFrame kind="ssh-key" scope={{ tenant }} columns={columns()} empty={t.noSshKeys}>
      <AddKey keys={collection("ssh-keys", { tenant })} />
    </ListFrame>
  );
}

const AddKey = dialog(({ keys }: { keys: string }) => {
  const [name, setName] = useState("");
  const [publicKey, setPublicKey] = useState("");
  return (
    <CreateButton
      label={t.addSshKey}
      kind="main"
      confirm={t.addSshKey}
      disabledReason={privateKeyError(publicKey)}
      resource={{ ref: `${keys}/${name || "laptop"}`, body: { spec: { publicKey: publicKey.trim() } } }}
      read={(name, spec) => (setName(name), setPublicKey(asText(spec.publicKey)))}
    >
      <NameField value={name} onValue={setName} placeholder="laptop" />
      <TextArea
        label={t.publicKey}
        required
        value={publicKey}
        onValue={setPublicKey}
        placeholder="ssh-ed25519 AAAA…"
        hint={t.publicKeyHint}
      />
      <ErrorNotice>{privateKeyError(publicKey)}</ErrorNotice>
    </CreateButton>
  );
});
