// The parts that signing in and the account page share.

import { runCeremony } from "../../api/passkeys";
import { Button } from "../../components/button";
import { CopyButton } from "../../components/commands";
import { download } from "../../components/download";
import { TextField } from "../../components/field";
import { t } from "../../locales/account";

/** Runs a ceremony, and explains the browser's refusals, whose own messages are written for developers. */
export const ceremony: typeof runCeremony = (begin, name) =>
  runCeremony(begin, name).catch((error: unknown) => {
    if (!(error instanceof DOMException)) throw error;
    throw new Error(error.name === "InvalidStateError" ? t.passkeyExists : t.passkeyNotGiven);
  });

export const PasskeyName = (field: { value: string; onValue: (name: string) => void }) => (
  <TextField label={t.passkeyName} hint={t.passkeyNameHint} required maxLength={64} autocomplete="off" {...field} />
);

export function RecoveryCodes({ codes, onSaved }: { codes: readonly string[]; onSaved: () => void }) {
  const text = codes.join("\n");
  return (
    <>
      <p>{t.saveCodesHint}</p>
      <pre>{text}</pre>
      <div class="row">
        <CopyButton text={text} />
        <Button kind="quiet" onClick={() => download(`${location.hostname}-recovery-codes.txt`, `${text}\n`, "text/plain")}>
          {t.downloadCodes}
        </Button>
      </div>
      <Button kind="main" onClick={onSaved}>
        {t.codesSaved}
      </Button>
    </>
  );
}
