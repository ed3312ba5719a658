// Entry point: establishes the session, matches the URL to a page and renders the frame around it.

import { render } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import "./style/base.css";
import "./style/editor.css";
import "./style/frame.css";
import "./style/components.css";
import "./style/phone.css";
import { whenSignedOut } from "./api/call";
import { INVITATION, RETURN_TO, keepInvitation, redeem, remember, remembered, whoAmI } from "./api/session";
import type { Issuer, Session, SessionState } from "./api/session";
import { useTick } from "./api/tick";
import { routes } from "./pages/routes";
import { SignIn } from "./pages/sign-in";
import { errorMessage } from "./components/dialog";
import { Frame, SessionContext, theme } from "./components/frame";
import { navigate, match, useUrl, usePage } from "./components/router";
import { localiseMessage } from "./messages";
import { t } from "./locales";

/** The reason for a failed sign-in at an identity provider, set by the server. Links from `rempart web` lead to `/sign-in#...`. */
const failure = document.querySelector<HTMLMetaElement>("meta[name=not-signed-in]")?.content;
const isSignInPage = location.pathname === "/sign-in" || Boolean(failure);

async function initSession(): Promise<SessionState & { signInError?: string }> {
  if (!isSignInPage) return whoAmI();
  const link = location.hash;
  history.replaceState(null, "", sessionStorage.getItem(RETURN_TO) ?? "/");
  // Always consume the response that the HTML preloads. A later check would otherwise get the session from before the link.
  const before = await whoAmI();
  if (failure) return { ...before, signInError: await localiseMessage(failure) };
  if (!link) return before;
  try {
    return { session: await redeem(link) };
  } catch (error) {
    return { ...before, signInError: errorMessage(error) };
  }
}

function SignedIn({ session, onLanguage }: { session: Session; onLanguage: () => void }) {
  const { pathname } = useUrl();
  const route = match(routes, pathname);
  const Page = usePage(route?.load);
  const last = useRef(pathname);
  useEffect(() => {
    const first = session.tenants?.[0];
    if (pathname !== "/" && !(pathname === "/welcome" && first)) return;
    navigate(first ? `/t/${first}` : session.operator ? "/region" : "/welcome", { replace: true });
  }, [pathname, session]);
  useEffect(() => {
    const heading = document.querySelector("h1");
    if (heading) document.title = `${heading.textContent} · Rempart`;
    if (last.current === pathname || !Page) return;
    last.current = pathname;
    // Scroll to the top, as a full page load would.
    scrollTo(0, 0);
    // The page may already have focused a terminal or a dialog.
    const main = document.getElementById("main");
    if (!main?.contains(document.activeElement)) main?.focus({ preventScroll: true });
  });
  return (
    <SessionContext.Provider value={session}>
      <Frame path={pathname} params={route?.params ?? {}} onLanguage={onLanguage}>
        {Page && route ? (
          // Remount the page when the user joins or leaves its tenant, to drop data that they may no longer read.
          <Page key={`${pathname} ${session.tenants?.includes(route.params.tenant ?? "")}`} params={route.params} />
        ) : route || pathname === "/" ? (
          <p class="waiting">{t.loading}</p>
        ) : (
          <h1>{t.pageNotFound}</h1>
        )}
      </Frame>
    </SessionContext.Provider>
  );
}

function App() {
  const [session, setSession] = useState<Session | undefined>(isSignInPage ? undefined : remembered);
  const [issuers, setIssuers] = useState<Issuer[]>();
  const [problem, setProblem] = useState<string>();
  const [previousSession, setPreviousSession] = useState<Session>();
  const [, redraw] = useState(0);
  const pendingRequests = useRef<(() => void)[]>([]);
  // Re-render periodically: relative times and the detection of stalled resources change without an event.
  const tick = useTick();
  // Memberships change without an event too.
  useEffect(() => {
    if (!tick || !session) return;
    const update = (now: SessionState) => {
      if (!("session" in now) || now.session.subject !== session.subject || JSON.stringify(now.session) === JSON.stringify(session)) return;
      remember(now.session);
      setSession(now.session);
    };
    whoAmI().then(update, () => {});
  }, [tick]);
  useEffect(() => {
    whenSignedOut(
      () =>
        new Promise((resume) => {
          pendingRequests.current.push(resume);
          void whoAmI().then(
            (now) => ("session" in now ? signedIn(now.session) : setIssuers(now.issuers)),
            () => setIssuers([]),
          );
        }),
    );
    initSession().then(
      (now) => {
        if ("session" in now && !now.signInError) return signedIn(now.session);
        remember(undefined);
        setSession(undefined);
        setProblem(now.signInError);
        setPreviousSession("session" in now ? now.session : undefined);
        setIssuers("issuers" in now ? now.issuers : []);
      },
      // If a page is already shown, its own requests report the error.
      (error: unknown) => session || (setProblem(errorMessage(error)), setIssuers([])),
    );
  }, []);
  const signedIn = (session: Session) => {
    remember(session);
    sessionStorage.removeItem(RETURN_TO);
    setSession(session);
    setIssuers(undefined);
    setProblem(undefined);
    setPreviousSession(undefined);
    pendingRequests.current.splice(0).forEach((resume) => resume());
  };
  return (
    <>
      {session && <SignedIn session={session} onLanguage={() => redraw((count) => count + 1)} />}
      {issuers && (
        <SignInContainer over={Boolean(session)}>
          <SignIn
            issuers={issuers}
            again={Boolean(session)}
            signInError={problem}
            previousSession={previousSession}
            onSession={signedIn}
          />
        </SignInContainer>
      )}
    </>
  );
}

/** Shows the sign-in form as the whole page, or as a modal dialog over a page that is in use. */
function SignInContainer({ over, children }: { over: boolean; children: preact.ComponentChildren }) {
  const dialog = useRef<HTMLDialogElement>(null);
  const open = () => dialog.current?.showModal();
  useEffect(open, []);
  // Browsers close a dialog at the second Escape, even if it is cancelled.
  return over ? (
    <dialog ref={dialog} aria-label={t.signInAgain} onCancel={(event) => event.preventDefault()} onClose={open}>
      {children}
    </dialog>
  ) : (
    <main>{children}</main>
  );
}

const loadInvitation = () => import("./pages/account/sign-in").then((file) => file.Invitation);

/** Shows an invitation instead of the application, because it needs no session. */
function Invited() {
  const Page = usePage(loadInvitation);
  return <main>{Page && <Page params={{}} />}</main>;
}

if (keepInvitation(location.hash)) history.replaceState(null, "", INVITATION);
// A pasted address that differs only in its fragment loads no page.
addEventListener("hashchange", () => keepInvitation(location.hash) && location.replace(INVITATION));
theme();
render(location.pathname === INVITATION ? <Invited /> : <App />, document.body);
