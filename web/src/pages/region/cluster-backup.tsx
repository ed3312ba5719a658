// Downloads the recovery kit, or a backup of the control plane, which is encrypted before it leaves the controller.

import { useState } from "preact/hooks";
import { call, problemOf } from "../../api/call";
import { DialogButton } from "../../components/dialog";
import { command } from "../../components/commands";
import { TextArea } from "../../components/field";
import { download } from "../../components/download";
import { dialog } from "../../components/opening";
import { t } from "../../locales/region";

const PATH = "/providers/rempart.cluster/v1/backup";
const KIT_REQUEST = { method: "POST", path: "/providers/rempart.cluster/v1/recovery-kit" } as const;

async function downloadBackup(recipients: string[], signal: AbortSignal): Promise<void> {
  const headers = { "x-rempart-web": "1", "content-type": "application/json" };
  const response = await fetch(PATH, { method: "POST", headers, signal, body: JSON.stringify({ recipients }) });
  if (!response.ok) throw await problemOf(response, await response.text());
  download(`rempart-${new Date().toISOString().slice(0, 10)}.age`, await response.arrayBuffer(), "application/octet-stream");
}

export const ClusterBackup = dialog(() => {
  const [text, setText] = useState("");
  const recipients = text.split(/\s+/).filter(Boolean);
  return (
    <DialogButton
      label={t.downloadBackup}
      disabledReason={recipients.length ? undefined : t.noRecipient}
      snippets={{
        rempart: command(
          "rempart",
          "cluster",
          "backup",
          ...(recipients.length ? recipients : ["age1..."]).map((item) => `--recipient=${item}`),
          "--to",
          "rempart.age",
        ),
        requests: [{ method: "POST", path: PATH, body: { recipients } }],
      }}
      task={({ signal }) => downloadBackup(recipients, signal)}
    >
      <TextArea label={t.recipients} value={text} onValue={setText} placeholder="age1…" hint={t.clusterBackupHint} />
    </DialogButton>
  );
});

async function downloadKit(): Promise<void> {
  const kit = await call<{ fileName: string; text: string }>(KIT_REQUEST);
  download(kit.fileName, kit.text, "application/toml");
}

export function RecoveryKit() {
  return (
    <DialogButton
      label={t.downloadKit}
      snippets={{ rempart: "rempart cluster recovery-kit --to rempart-recovery-kit.toml", requests: [KIT_REQUEST] }}
      task={downloadKit}
    >
      <p>{t.kitHint}</p>
    </DialogButton>
  );
}
