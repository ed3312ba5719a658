// Sign-in with a passkey, through an identity provider, or with a link from `rempart web`.

import { useEffect, useState } from "preact/hooks";
import { INVITATION, RETURN_TO, awaitsDecision, keepInvitation, redeem, signInUrl, whoAmI } from "../api/session";
import type { Issuer, Session } from "../api/session";
import { useTask } from "../components/dialog";
import { Button, ErrorNotice } from "../components/button";
import { LiteralField } from "../components/field";
import { Logo } from "../components/logo";
import { t } from "../locales";

interface Props {
  issuers: readonly Issuer[];
  /** Whether the session expired while a page was in use. That page is kept, and the provider opens in a new tab. */
  again?: boolean;
  /** The reason why the previous sign-in attempt failed. */
  signInError: string | undefined;
  /** The session from before that attempt, if it is still valid. */
  previousSession: Session | undefined;
  onSession: (session: Session) => void;
}

export function SignIn({ issuers, again, signInError, previousSession, onSession }: Props) {
  const [link, setLink] = useState("");
  const { busy, problem, run } = useTask();
  const [passkeys, setPasskeys] = useState<typeof import("./account/sign-in")>();
  const [hasPasskeys, setHasPasskeys] = useState(false);
  const [isRecovering, setRecovering] = useState(false);
  useEffect(() => void import("./account/sign-in").then(setPasskeys, () => {}), []);
  const checkSession = async () => {
    const now = await whoAmI();
    if ("session" in now) onSession(now.session);
  };
  useEffect(() => {
    if (awaitsDecision()) sessionStorage.setItem(RETURN_TO, location.pathname + location.search);
    else if (!again) return;
    // The user may sign in from another tab.
    const timer = setInterval(() => void checkSession().catch(() => {}), 2000);
    return () => clearInterval(timer);
  }, [again]);
  const submit = (event: Event) => {
    event.preventDefault();
    if (keepInvitation(link)) location.assign(INVITATION);
    else void run(async () => onSession(await redeem(link)));
  };
  const next = again ? "/signed-in" : location.pathname + location.search;
  if (isRecovering && passkeys) return <passkeys.Recovery onSignedIn={checkSession} onBack={() => setRecovering(false)} />;
  return (
    <div class="sign-in">
      {!again && (
        <p class="logo">
          <Logo />
        </p>
      )}
      <h1>{again ? t.signInAgain : signInError && !previousSession ? t.signInFailed : t.signIn}</h1>
      <ErrorNotice>{problem ? undefined : signInError}</ErrorNotice>
      {previousSession && (
        <Button kind="main" onClick={() => onSession(previousSession)}>
          {t.continueAs(previousSession.subject)}
        </Button>
      )}
      {again && <p>{t.sessionExpired}</p>}
      {!again && passkeys && <passkeys.Purpose />}
      {passkeys && (
        <passkeys.PasskeySignIn
          onAvailable={() => setHasPasskeys(true)}
          onSignedIn={checkSession}
          onRecover={() => setRecovering(true)}
        />
      )}
      {issuers.map((issuer) => (
        <a key={issuer.prefix} class="main" href={signInUrl(issuer, next)} target={again ? "_blank" : undefined} rel="noreferrer">
          {t.signInWith(issuer.title)}
        </a>
      ))}
      <form onSubmit={submit}>
        <p>
          {issuers.length || hasPasskeys ? t.orPasteLink : t.pasteLink} <code>rempart web</code>
        </p>
        <LiteralField label={t.signInLink} value={link} onValue={setLink} required />
        <ErrorNotice>{problem}</ErrorNotice>
        <Button type="submit" busy={busy}>
          {t.signIn}
        </Button>
      </form>
    </div>
  );
}
