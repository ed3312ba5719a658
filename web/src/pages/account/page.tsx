// The signed-in user's account: its passkeys, its recovery codes, and the record of resets.

import { useState } from "preact/hooks";
import { Problem } from "../../api/call";
import { changeCredentials } from "../../api/passkeys";
import { apiPath } from "../../api/path";
import { usePolled } from "../../api/poll";
import type { PasskeyInfo, User } from "../../api/resource";
import { whoAmI } from "../../api/session";
import { ErrorNotice } from "../../components/button";
import { DialogButton, errorMessage } from "../../components/dialog";
import { dateTime } from "../../components/format";
import { useSession } from "../../components/frame";
import { Table } from "../../components/listing";
import { t } from "../../locales/account";
import { PasskeyName, RecoveryCodes, ceremony } from "./parts";

/** Runs a change, and asks for a passkey first if the server finds the sign-in too old. */
async function confirmed<T>(subject: string, change: () => Promise<T>): Promise<T> {
  try {
    return await change();
  } catch (error) {
    if (!(error instanceof Problem && error.status === 403)) throw error;
    await ceremony({ purpose: "sign-in" });
    const now = await whoAmI();
    // The user may have chosen the passkey of another account, which must not be changed instead.
    if ("session" in now && now.session.subject === subject) return change();
    location.reload();
    throw error;
  }
}

export function Account() {
  const { subject } = useSession();
  return (
    <>
      <h1>{t.yourAccount}</h1>
      {subject.startsWith("user:") ? <Credentials subject={subject} /> : <p>{t.noOwnAccount}</p>}
    </>
  );
}

function Credentials({ subject }: { subject: string }) {
  const { now: user, error } = usePolled<User>(apiPath(`rempart.identity/v1/users/${subject.replace("user:", "")}`), 60_000);
  const [name, setName] = useState("");
  const [codes, setCodes] = useState<string[]>();
  if (!user) return error ? <ErrorNotice>{errorMessage(error)}</ErrorNotice> : <p class="waiting">{t.loading}</p>;
  const { passkeys, resets, recoveredAt, recoveryCodes } = user.status;
  const remove = ({ id, name }: PasskeyInfo) => (
    <DialogButton
      label={t.removePasskey}
      kind="quiet"
      danger
      blocked={passkeys.length === 1 && t.lastPasskey}
      title={t.removePasskeyTitle(name)}
      confirm={t.removePasskey}
      task={() => confirmed(subject, () => changeCredentials({ action: "remove-passkey", id }))}
    >
      <p>{t.removePasskeyHint}</p>
    </DialogButton>
  );
  return (
    <>
      <p>
        {t.ownSubject} <code>{subject}</code>
      </p>
      {resets.map(({ at, by }) => (
        <p key={at} class="notice busy">
          {t.wasReset(by, dateTime(at))}
        </p>
      ))}
      {recoveredAt && <p class="notice busy">{t.wasRecovered(dateTime(recoveredAt))}</p>}
      <section>
        <div class="row">
          <h2>{t.passkeys}</h2>
          <span class="end">
            <DialogButton
              label={t.addPasskey}
              title={t.addPasskey}
              confirm={t.createPasskey}
              onOpen={() => setName("")}
              task={() => confirmed(subject, () => ceremony({ purpose: "add-passkey" }, name))}
            >
              <p>{t.addPasskeyHint}</p>
              <PasskeyName value={name} onValue={setName} />
            </DialogButton>
          </span>
        </div>
        <Table<PasskeyInfo>
          caption={t.passkeys}
          rows={passkeys}
          keyOf={({ id }) => id}
          columns={[
            { title: t.name, cell: ({ name }) => name },
            { title: t.created, cell: ({ createdAt }) => dateTime(createdAt) },
            { title: "", cell: remove },
          ]}
        />
      </section>
      <section>
        <h2>{t.recoveryCodes}</h2>
        {codes ? (
          <RecoveryCodes codes={codes} onSaved={() => setCodes(undefined)} />
        ) : (
          <div class="row">
            {t.codesLeft(recoveryCodes)}
            <DialogButton
              label={t.replaceCodes}
              title={t.replaceCodes}
              confirm={t.replaceCodes}
              task={async () =>
                setCodes((await confirmed(subject, () => changeCredentials({ action: "replace-recovery-codes" }))).recoveryCodes)
              }
            >
              <p>{t.replaceCodesHint}</p>
            </DialogButton>
          </div>
        )}
      </section>
    </>
  );
}
