// Pages outside any tenant: for users who have none, and for the tab opened to sign in again.

import { useSession } from "../components/frame";
import { t } from "../locales/account";

export function Welcome() {
  const { subject } = useSession();
  return (
    <>
      <h1>{t.welcome}</h1>
      <p>{t.noTenant}</p>
      <p>
        {t.yourSubject} <code>{subject}</code>
      </p>
    </>
  );
}

export function SignedIn() {
  return (
    <>
      <h1>{t.signedIn}</h1>
      <p>{t.closeWindow}</p>
    </>
  );
}
