// The page on which a user approves or denies a `rempart login`.

import { useEffect, useState } from "preact/hooks";
import { Problem, get, post } from "../../api/call";
import type { PendingLogin } from "../../api/resource";
import { userOf } from "../../api/session";
import { Button, ErrorNotice } from "../../components/button";
import { LOGIN_COMMAND } from "../../components/commands";
import { useTask } from "../../components/dialog";
import { Fact } from "../../components/fact";
import { LiteralField } from "../../components/field";
import { dateTime } from "../../components/format";
import { useSession } from "../../components/frame";
import { setQuery, useUrl } from "../../components/router";
import { t } from "../../locales/account";
import { checkSubject, confirmAs } from "./parts";

const pathOf = (code: string) => `/session/logins/${code.replace(/[^a-z0-9]/gi, "") || "-"}`;

function explainUnknown(error: unknown): never {
  throw error instanceof Problem && error.status === 404 ? new Error(t.unknownLogin) : error;
}

export function Login() {
  const code = useUrl().searchParams.get("code") ?? "";
  const { subject } = useSession();
  return (
    <div class="decision">
      <h1>{t.loginTitle}</h1>
      <LoginByCode key={`${code} ${subject}`} code={code} />
    </div>
  );
}

function LoginByCode({ code }: { code: string }) {
  const [typed, setTyped] = useState(code);
  const [login, setLogin] = useState<PendingLogin>();
  const { problem, run } = useTask();
  const load = () => void run(() => get<PendingLogin>(pathOf(code)).then(setLogin, explainUnknown));
  useEffect(() => void (code && load()), []);
  if (login) return <Decision login={login} />;
  if (code && !problem) return <p class="waiting">{t.loading}</p>;
  const submit = (event: Event) => {
    event.preventDefault();
    if (typed === code) load();
    else setQuery({ code: typed }, { replace: true });
  };
  return (
    <form onSubmit={submit}>
      <p>
        {t.enterLoginCode} <code>{LOGIN_COMMAND}</code>
      </p>
      <LiteralField label={t.loginCode} required maxLength={32} value={typed} onValue={setTyped} />
      <ErrorNotice>{problem}</ErrorNotice>
      <Button type="submit" kind="main">
        {t.continue}
      </Button>
    </form>
  );
}

function Decision({ login }: { login: PendingLogin }) {
  const { subject } = useSession();
  const [isApproved, setApproved] = useState<boolean>();
  const { busy, problem, run } = useTask();
  const decide = async (approve: boolean) => {
    const confirmation = approve && userOf(subject) ? await confirmAs(subject) : undefined;
    if (approve && !confirmation) await checkSubject(subject);
    await post(pathOf(login.code), { approve, confirmation }).catch(explainUnknown);
    setApproved(approve);
  };
  if (isApproved !== undefined)
    return (
      <>
        <p class={isApproved ? "notice good" : "notice"} role="alert">
          {isApproved ? t.loginApproved : t.loginDenied}
        </p>
        <a href="/account">{t.seeSessions}</a>
      </>
    );
  return (
    <>
      <p>{t.compareLoginCode}</p>
      <code class="login-code">{login.code}</code>
      <dl class="facts">
        <Fact term={t.claimedDevice}>{login.device || t.unknownDevice}</Fact>
        <Fact term={t.address}>{login.address}</Fact>
        <Fact term={t.requestedAt}>{dateTime(login.requestedAt)}</Fact>
        <Fact term={t.signsInAs}>{subject}</Fact>
        <Fact term={t.validUntil}>{dateTime(login.sessionExpiresAt)}</Fact>
      </dl>
      <p class="notice busy">{t.loginWarning}</p>
      <ErrorNotice>{problem}</ErrorNotice>
      <div class="row">
        <Button kind="main" busy={busy} onClick={() => void run(() => decide(true))}>
          {t.approve}
        </Button>
        <Button kind="danger" busy={busy} onClick={() => void run(() => decide(false))}>
          {t.deny}
        </Button>
      </div>
      {userOf(subject) && <small>{t.confirmWithPasskey}</small>}
    </>
  );
}
