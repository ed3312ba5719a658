// The passkey parts of the sign-in page: signing in, accepting an invitation, and using a recovery code.

import { useEffect, useState } from "preact/hooks";
import { find, get } from "../../api/call";
import { CEREMONIES } from "../../api/passkeys";
import type { PasskeySupport, User } from "../../api/resource";
import { Button, ErrorNotice } from "../../components/button";
import { useTask } from "../../components/dialog";
import { TextField } from "../../components/field";
import { navigate } from "../../components/router";
import { t } from "../../locales/account";
import { PasskeyName, RecoveryCodes, ceremony } from "./parts";

interface Props {
  onAvailable: () => void;
  onSignedIn: () => Promise<void>;
  onRecover: () => void;
}

export function PasskeySignIn({ onAvailable, onSignedIn, onRecover }: Props) {
  const [support, setSupport] = useState<PasskeySupport>();
  const { busy, problem, run } = useTask();
  useEffect(() => void get<PasskeySupport>(CEREMONIES).then(setSupport, () => {}), []);
  useEffect(() => void (support?.origin === location.origin && onAvailable()), [support]);
  if (!support) return null;
  if (!support.origin) return <p class="note">{t.passkeysUnavailable}</p>;
  if (support.origin !== location.origin)
    return (
      <p class="note">
        {t.passkeysElsewhere} <a href={support.origin}>{support.origin}</a>
      </p>
    );
  const signIn = async () => {
    await ceremony({ purpose: "sign-in" });
    await onSignedIn();
  };
  return (
    <>
      <Button kind="main" busy={busy} disabledReason={!navigator.credentials && t.passkeysUnsupported} onClick={() => void run(signIn)}>
        {t.signInWithPasskey}
      </Button>
      <ErrorNotice>{problem}</ErrorNotice>
      <Button kind="quiet" onClick={onRecover}>
        {t.lostPasskey}
      </Button>
    </>
  );
}

interface RegisterProps {
  /** `NAME:SECRET` from an invitation link; empty for a recovery. */
  invitation: string;
  onSignedIn: () => Promise<void>;
  onBack: () => void;
}

export function Register({ invitation, onSignedIn, onBack }: RegisterProps) {
  const [invited = "", invitedSecret = ""] = invitation.split(/:|%3A/i);
  const [user, setUser] = useState(invited);
  const [secret, setSecret] = useState(invitedSecret);
  const [name, setName] = useState("");
  const [codes, setCodes] = useState<string[]>();
  const { busy, problem, run } = useTask();
  const enter = async () => {
    // After a recovery or a reset, the account's page shows its record. A link can hold either secret, so the server decides.
    const status = invited ? (await find<User>(`rempart.identity/v1/users/${invited}`))?.status : undefined;
    if (!status || status.resets.length || status.recoveredAt) navigate("/account");
    await onSignedIn();
  };
  const submit = (event: Event) => {
    event.preventDefault();
    void run(async () => {
      setCodes((await ceremony({ purpose: "register", user, secret }, name)).recoveryCodes);
    });
  };
  if (codes)
    return (
      <>
        <h1>{t.saveCodes}</h1>
        <RecoveryCodes codes={codes} onSaved={() => void run(enter)} />
        <ErrorNotice>{problem}</ErrorNotice>
      </>
    );
  return (
    <form onSubmit={submit}>
      <h1>{invited ? t.welcomeUser(invited) : t.recoverAccount}</h1>
      <p>{invited ? t.invitationIntro : t.recoveryIntro}</p>
      {!invited && <TextField label={t.userName} required spellcheck={false} value={user} onValue={setUser} />}
      {!invited && <TextField label={t.recoveryCode} required autocomplete="off" spellcheck={false} value={secret} onValue={setSecret} />}
      <PasskeyName value={name} onValue={setName} />
      <ErrorNotice>{problem}</ErrorNotice>
      <Button type="submit" kind="main" busy={busy} disabledReason={!navigator.credentials && t.passkeysUnsupported}>
        {t.createPasskey}
      </Button>
      <Button kind="quiet" onClick={onBack}>
        {t.backToSignIn}
      </Button>
    </form>
  );
}
