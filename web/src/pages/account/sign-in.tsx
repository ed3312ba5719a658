// The passkey parts of the sign-in page: signing in, accepting an invitation, and using a recovery code.

import "../routes"; // Keeps the first page in one chunk.
import { useEffect, useState } from "preact/hooks";
import { get } from "../../api/call";
import { CEREMONIES } from "../../api/passkeys";
import { useLoaded } from "../../api/poll";
import type { PasskeySupport } from "../../api/resource";
import { awaitsDecision } from "../../api/session";
import { Button, ErrorNotice } from "../../components/button";
import { useTask } from "../../components/dialog";
import { LiteralField, TextField } from "../../components/field";
import { navigate } from "../../components/router";
import { t } from "../../locales/account";
import { PasskeyName, SignInPanel, ceremony } from "./parts";
import { showRecoveryCodes } from "./secrets";

export { Invitation } from "./invitation";

/** Tells a user who came to make a decision why they must sign in first. */
export const Purpose = () => (awaitsDecision() ? <p>{location.pathname === "/join" ? t.signInToJoin : t.signInToApprove}</p> : null);

interface Props {
  onAvailable: () => void;
  onSignedIn: () => Promise<void>;
  onRecover: () => void;
}

export function PasskeySignIn({ onAvailable, onSignedIn, onRecover }: Props) {
  const { busy, problem, run } = useTask();
  const support = useLoaded(() => get<PasskeySupport>(CEREMONIES), []);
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

export function Recovery({ onSignedIn, onBack }: { onSignedIn: () => Promise<void>; onBack: () => void }) {
  const [user, setUser] = useState("");
  const [secret, setSecret] = useState("");
  const [name, setName] = useState("");
  const { busy, problem, run } = useTask();
  const recover = async () => {
    const account = user.trim().toLowerCase().replace(/^user:/, "");
    const { recoveryCodes } = await ceremony({ purpose: "register", user: account, secret }, name);
    await showRecoveryCodes(account, recoveryCodes);
    // The account's page shows the record of the recovery.
    if (!awaitsDecision()) navigate("/account");
    await onSignedIn();
  };
  return (
    <SignInPanel title={t.recoverAccount}>
      <form onSubmit={(event) => (event.preventDefault(), void run(recover))}>
        <p>{t.recoveryIntro}</p>
        <TextField label={t.userName} required spellcheck={false} value={user} onValue={setUser} />
        <LiteralField label={t.recoveryCode} required value={secret} onValue={setSecret} />
        <PasskeyName value={name} onValue={setName} />
        <ErrorNotice>{problem}</ErrorNotice>
        <Button type="submit" kind="main" busy={busy} disabledReason={!navigator.credentials && t.passkeysUnsupported}>
          {t.createPasskey}
        </Button>
        <Button kind="quiet" onClick={onBack}>
          {t.backToSignIn}
        </Button>
      </form>
    </SignInPanel>
  );
}
