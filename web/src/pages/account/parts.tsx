// The parts that signing in and the account page share.

import type { ComponentChildren } from "preact";
import { call } from "../../api/call";
import { answerCeremony, runCeremony } from "../../api/passkeys";
import type { Ceremony, FinishCeremony } from "../../api/resource";
import { whoAmI } from "../../api/session";
import { TextField, type Binding } from "../../components/field";
import { Logo } from "../../components/logo";
import { t } from "../../locales/account";

/** Explains the browser's refusals, whose own messages are written for developers. */
function explainRefusal(error: unknown): never {
  if (!(error instanceof DOMException)) throw error;
  if (error.name === "InvalidStateError") throw new Error(t.passkeyExists);
  // For privacy, browsers report a security key without a PIN exactly like a cancellation.
  throw new Error(error.name === "SecurityError" || /certificate/i.test(error.message) ? t.siteNotTrusted : t.passkeyNotGiven);
}

export const ceremony: typeof runCeremony = (begin, name) => runCeremony(begin, name).catch(explainRefusal);

/** Fails unless the browser is still signed in as `subject`. Another tab may have replaced the session that this page shows. */
export async function checkSubject(subject: string): Promise<void> {
  const now = await whoAmI();
  if (!("session" in now && now.session.subject === subject)) throw new Error(t.subjectChanged(subject));
}

/** Asks for a passkey of `subject`, and returns the confirmation for one request. */
export async function confirmAs(subject: string): Promise<FinishCeremony> {
  const begun = await call<Ceremony>({ method: "POST", path: "/session/confirmations" });
  await checkSubject(subject);
  return answerCeremony(begun).catch(explainRefusal);
}

export const PasskeyName = (field: Binding) => (
  <TextField label={t.passkeyName} hint={t.passkeyNameHint} required maxLength={64} autocomplete="off" {...field} />
);

/** The layout of the forms that need no session. */
export const SignInPanel = ({ title, children }: { title: string; children: ComponentChildren }) => (
  <div class="sign-in">
    <p class="logo">
      <Logo />
    </p>
    <h1>{title}</h1>
    {children}
  </div>
);
