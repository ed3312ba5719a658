// Ready-made settings for the clients of an S3 account. They contain the secret key, so they are fetched only on request, and never stored.

import { useState } from "preact/hooks";
import { get } from "../../api/call";
import type { ClientSettings, ObjectStorageAccount } from "../../api/resource";
import { Button, ErrorNotice } from "../../components/button";
import { CopyButton } from "../../components/commands";
import { useTask } from "../../components/dialog";
import { download } from "../../components/download";
import { Select } from "../../components/field";
import { Section } from "../../components/section";
import { accountPath, t } from "./account";

const CLIENTS = ["env", "aws", "rclone", "terraform"] as const;

/** The file in which the server's settings expect the certificate authority. */
const CA_FILE = "s3-ca.pem";

function ClientTabs({ settings }: { settings: ClientSettings }) {
  const [chosen, choose] = useState<(typeof CLIENTS)[number]>("env");
  const { caCertificate, [chosen]: text } = settings;
  return (
    <div class="panel">
      <div class="row">
        {CLIENTS.map((client) => (
          <Button key={client} kind="tab" pressed={client === chosen} onClick={() => choose(client)}>
            {t.clients[client]}
          </Button>
        ))}
        <span class="end">
          <CopyButton text={text} />
        </span>
      </div>
      <pre tabIndex={0}>
        <code>{text}</code>
      </pre>
      <p>{t.clientHints[chosen]}</p>
      {caCertificate && (
        <div class="row">
          <p>{t.authorityHint}</p>
          <Button onClick={() => download(CA_FILE, caCertificate, "application/x-pem-file")}>{t.downloadFile(CA_FILE)}</Button>
        </div>
      )}
    </div>
  );
}

export function ClientSettingsPanel({ view }: { view: ObjectStorageAccount }) {
  const { keys = [], accessKey: mainKey } = view.status;
  const offered = keys.filter(({ active, limits, accessKey }) => active && (limits || accessKey === mainKey));
  const [chosen, choose] = useState<string>();
  const [loaded, setLoaded] = useState<ClientSettings>();
  const { busy, problem, run } = useTask();
  // The default is the newest key, so that nobody copies the main key right after creating a limited one.
  const key = (offered.find(({ accessKey }) => accessKey === chosen) ?? offered.at(-1))?.accessKey;
  const settings = loaded?.accessKey === key ? loaded : undefined;
  const load = async () => setLoaded(await get<ClientSettings>(`${accountPath(view, "client-settings")}?key=${key}`));
  const toggle = (
    <Button busy={busy} disabledReason={!key && t.noActiveKey} onClick={() => (settings ? setLoaded(undefined) : void run(load))}>
      {settings ? t.hideSettings : t.showSettings}
    </Button>
  );
  const options = offered.map(({ accessKey, limits }) => [accessKey, limits?.name ?? t.mainKey] as const);
  return (
    <Section title={t.clientSettings} action={toggle}>
      {key && options.length > 1 && <Select label={t.accessKey} value={key} onValue={choose} options={options} />}
      {settings ? <ClientTabs settings={settings} /> : <p>{t.settingsHint}</p>}
      <ErrorNotice>{problem}</ErrorNotice>
    </Section>
  );
}
