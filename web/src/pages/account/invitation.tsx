// The pages of an invitation, on which a person creates an account, or joins the tenant with the one that they have.

import { useEffect, useState } from "preact/hooks";
import { Problem, call, find, get } from "../../api/call";
import { CEREMONIES } from "../../api/passkeys";
import type { InvitationInfo, InvitationSecret, PasskeySupport, User } from "../../api/resource";
import { INVITATION, RETURN_TO, remember, whoAmI } from "../../api/session";
import { Button, ErrorNotice } from "../../components/button";
import { errorMessage, useTask } from "../../components/dialog";
import { t } from "../../locales/account";
import { PasskeyName, SignInPanel, ceremony, checkSubject } from "./parts";
import { showRecoveryCodes } from "./secrets";

interface OpenInvitation extends InvitationInfo {
  link: InvitationSecret;
  /** The subject that is signed in already. */
  subject: string | undefined;
  hasPasskeys: boolean;
}

async function loadInvitation(): Promise<OpenInvitation> {
  const [user, secret] = sessionStorage.getItem(INVITATION)?.split(/:|%3A/i) ?? [];
  if (!user || !secret) throw new Problem(403, t.invitationMissing);
  const link = { user, secret };
  const [info, now, { origin }] = await Promise.all([
    call<InvitationInfo>({ method: "POST", path: "/session/invitations", body: link }),
    whoAmI(),
    get<PasskeySupport>(CEREMONIES),
  ]);
  return { ...info, link, subject: "session" in now ? now.session.subject : undefined, hasPasskeys: Boolean(origin) };
}

function useInvitation() {
  const [state, setState] = useState<{ invitation?: OpenInvitation; error?: unknown }>({});
  useEffect(() => {
    loadInvitation().then(
      (invitation) => setState({ invitation }),
      (error: unknown) => setState({ error }),
    );
  }, []);
  return state;
}

/** Forgets the invitation, and loads `address` afresh, because the session or its tenants may have changed. */
function leave(address: string): void {
  sessionStorage.removeItem(INVITATION);
  sessionStorage.removeItem(RETURN_TO);
  remember(undefined);
  location.replace(address);
}

function Unavailable({ error }: { error: unknown }) {
  if (!error) return <p class="waiting">{t.loading}</p>;
  const isInvalid = error instanceof Problem && error.status === 403;
  return (
    <>
      <ErrorNotice>{errorMessage(error)}</ErrorNotice>
      {isInvalid && <p>{t.invalidInvitationHint}</p>}
      <Button onClick={() => (isInvalid ? leave("/") : location.reload())}>{isInvalid ? t.backToSignIn : t.reload}</Button>
    </>
  );
}

function JoinButton({ link, tenant = "", subject }: OpenInvitation) {
  const { busy, problem, run } = useTask();
  if (!subject) return <Button onClick={() => (remember(undefined), location.assign("/join"))}>{t.haveAccount}</Button>;
  const join = async () => {
    await checkSubject(subject);
    await call({ method: "POST", path: "/session/memberships", body: link });
    leave(`/t/${tenant}`);
  };
  return (
    <>
      <Button kind="main" busy={busy} onClick={() => void run(join)}>
        {t.joinAs(subject)}
      </Button>
      <ErrorNotice>{problem}</ErrorNotice>
    </>
  );
}

function NewAccount({ link, tenant, subject }: OpenInvitation) {
  const [name, setName] = useState("");
  const { busy, problem, run } = useTask();
  const register = async () => {
    const { recoveryCodes } = await ceremony({ purpose: "register", ...link }, name);
    await showRecoveryCodes(link.user, recoveryCodes);
    const user = await find<User>(`rempart.identity/v1/users/${link.user}`).catch(() => undefined);
    const earlier = sessionStorage.getItem(RETURN_TO);
    // After a reset, the account's page shows its record.
    leave(user?.status.resets.length || user?.status.recoveredAt ? "/account" : earlier?.startsWith("/login") ? earlier : "/");
  };
  const isAlternative = tenant && subject;
  return (
    <form onSubmit={(event) => (event.preventDefault(), void run(register))}>
      <p>{isAlternative ? t.orNewAccount : t.invitationIntro}</p>
      <PasskeyName value={name} onValue={setName} />
      <ErrorNotice>{problem}</ErrorNotice>
      <Button
        type="submit"
        kind={isAlternative ? undefined : "main"}
        busy={busy}
        disabledReason={!navigator.credentials && t.passkeysUnsupported}
      >
        {t.createPasskey}
      </Button>
    </form>
  );
}

/** The page that an invitation link opens. */
export function Invitation() {
  const { invitation, error } = useInvitation();
  if (!invitation)
    return (
      <SignInPanel title={t.invitation}>
        <Unavailable error={error} />
      </SignInPanel>
    );
  const { displayName, link, tenant, subject, hasPasskeys } = invitation;
  return (
    <SignInPanel title={t.welcomeUser(displayName ?? link.user)}>
      {tenant && <p>{t.invitedTo(tenant)}</p>}
      {tenant && subject && <JoinButton {...invitation} />}
      {hasPasskeys ? <NewAccount {...invitation} /> : !tenant && <p>{t.passkeysUnavailable}</p>}
      {tenant && !subject && <JoinButton {...invitation} />}
      <Button kind="quiet" onClick={() => leave("/")}>
        {t.notNow}
      </Button>
    </SignInPanel>
  );
}

/** The page to which a person returns who has signed in to accept an invitation. */
export function Join() {
  const { invitation, error } = useInvitation();
  return (
    <div class="decision">
      <h1>{t.invitation}</h1>
      {invitation?.tenant ? (
        <>
          <p>{t.invitedTo(invitation.tenant)}</p>
          <JoinButton {...invitation} />
        </>
      ) : (
        <Unavailable error={invitation ? new Problem(403, t.invitationMissing) : error} />
      )}
    </div>
  );
}
