// The signed-in user's account: its passkeys, recovery codes and sessions, and the record of resets.

import { useState } from "preact/hooks";
import { call } from "../../api/call";
import { apiPath } from "../../api/path";
import { usePolled } from "../../api/poll";
import type { ChangeCredentials, CredentialsResult, PasskeyInfo, User } from "../../api/resource";
import { userOf } from "../../api/session";
import { ErrorNotice } from "../../components/button";
import { CopyButton, LOGIN_COMMAND } from "../../components/commands";
import { DialogButton, errorMessage } from "../../components/dialog";
import { dateTime } from "../../components/format";
import { useSession } from "../../components/frame";
import { Table } from "../../components/listing";
import { dialog } from "../../components/opening";
import { Section } from "../../components/section";
import { t } from "../../locales/account";
import { PasskeyName, ceremony, confirmAs } from "./parts";
import { showRecoveryCodes } from "./secrets";
import { Sessions } from "./sessions";

export function Account() {
  const { subject } = useSession();
  return (
    <>
      <h1>{t.yourAccount}</h1>
      <p>
        {t.ownSubject} <code>{subject}</code>
      </p>
      {userOf(subject) ? <Credentials key={subject} subject={subject} /> : <p>{t.noOwnAccount}</p>}
      <Sessions />
      <Section title={t.cliAndTerraform}>
        <p>{t.cliHint}</p>
        <p>
          <code>{LOGIN_COMMAND}</code> <CopyButton text={LOGIN_COMMAND} />
        </p>
      </Section>
    </>
  );
}

const AddPasskey = dialog(({ subject }: { subject: string }) => {
  const [name, setName] = useState("");
  const task = async () => ceremony({ purpose: "add-passkey", confirmation: await confirmAs(subject) }, name);
  return (
    <DialogButton label={t.addPasskey} confirm={t.createPasskey} task={task}>
      <p>{t.addPasskeyHint}</p>
      <PasskeyName value={name} onValue={setName} />
    </DialogButton>
  );
});

function Credentials({ subject }: { subject: string }) {
  const { now: user, error } = usePolled<User>(apiPath(`rempart.identity/v1/users/${userOf(subject)}`), 60_000);
  if (!user) return error ? <ErrorNotice>{errorMessage(error)}</ErrorNotice> : <p class="waiting">{t.loading}</p>;
  const { passkeys, resets, recoveredAt, restoredAt, recoveryCodes } = user.status;
  const change = async (body: ChangeCredentials) =>
    call<CredentialsResult>({ method: "POST", path: "/session/credentials", body: { ...body, confirmation: await confirmAs(subject) } });
  const replaceCodes = async () => {
    const { recoveryCodes } = await change({ action: "replace-recovery-codes" });
    void showRecoveryCodes(user.metadata.name, recoveryCodes);
  };
  const remove = ({ id, name }: PasskeyInfo) => (
    <DialogButton
      label={t.removePasskey}
      kind="quiet"
      danger
      blocked={passkeys.length === 1 && t.lastPasskey}
      title={t.removePasskeyTitle(name)}
      task={() => change({ action: "remove-passkey", id })}
    >
      <p>{t.removePasskeyHint}</p>
      <small>{t.confirmWithPasskey}</small>
    </DialogButton>
  );
  return (
    <>
      {restoredAt && <p class="notice busy">{t.wasRestored(dateTime(restoredAt))}</p>}
      {resets.map(({ at, by }) => (
        <p key={at} class="notice busy">
          {t.wasReset(by, dateTime(at))}
        </p>
      ))}
      {recoveredAt && <p class="notice busy">{t.wasRecovered(dateTime(recoveredAt))}</p>}
      <Section title={t.passkeys} action={<AddPasskey subject={subject} />}>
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
      </Section>
      <Section title={t.recoveryCodes}>
        <div class="row">
          {t.codesLeft(recoveryCodes)}
          <DialogButton label={t.replaceCodes} task={replaceCodes}>
            <p>{t.replaceCodesHint}</p>
            <small>{t.confirmWithPasskey}</small>
          </DialogButton>
        </div>
      </Section>
    </>
  );
}
