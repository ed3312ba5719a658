// Downloads a backup of the control plane, which is encrypted before it leaves the controller.

import { useState } from "preact/hooks";
import { problemOf } from "../../api/call";
import { DialogButton } from "../../components/dialog";
import { command } from "../../components/commands";
import { TextArea } from "../../components/field";
import { download } from "../../components/download";
import { t } from "../../locales/region";

const PATH = "/providers/rempart.cluster/v1/backup";

async function downloadBackup(recipients: string[]): Promise<void> {
  const headers = { "x-rempart-web": "1", "content-type": "application/json" };
  const response = await fetch(PATH, { method: "POST", headers, body: JSON.stringify({ recipients }) });
  if (!response.ok) throw await problemOf(response, await response.text());
  download(`rempart-${new Date().toISOString().slice(0, 10)}.age`, await response.arrayBuffer(), "application/octet-stream");
}

export function ClusterBackup() {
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
      task={() => downloadBackup(recipients)}
    >
      <TextArea label={t.recipients} value={text} onValue={setText} placeholder="age1…" hint={t.clusterBackupHint} />
    </DialogButton>
  );
}
