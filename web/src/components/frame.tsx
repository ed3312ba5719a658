// The frame around every page: tenant and workspace selectors, navigation, search, language and theme.

import { createContext, type ComponentChildren } from "preact";
import { useContext, useEffect, useRef, useState } from "preact/hooks";
import { get, listFirstOrEmpty } from "../api/call";
import { apiPath, collection } from "../api/path";
import { useLoaded } from "../api/poll";
import type { User } from "../api/resource";
import { signOut, userOf, type Session } from "../api/session";
import { useTick } from "../api/tick";
import { useConnectionLost } from "../api/watch";
import { languages, setLanguage, t } from "../locales";
import { Button, ErrorNotice } from "./button";
import { Confirmation } from "./confirmation";
import { useTask } from "./dialog";
import { Logo } from "./logo";
import { Navigation, operatorMenu, pagesOf, tenantMenu } from "./navigation";
import { Palette } from "./palette";
import { navigate, type Params } from "./router";

export const SessionContext = createContext<Session>({ subject: "", operator: false, expiresAt: "" });
export const useSession = () => useContext(SessionContext);

/** The workspace used for a tenant that has none yet. */
export const DEFAULT_WORKSPACE = "default";

const lastWorkspaceKey = (tenant: string | undefined) => `workspace of ${tenant}`;

/** Returns the workspace for links when the URL has none: the last one visited, if it still exists. */
export function lastWorkspace(tenant: string | undefined, names: readonly string[]): string {
  const last = localStorage.getItem(lastWorkspaceKey(tenant));
  return names.find((name) => name === last) ?? names[0] ?? last ?? DEFAULT_WORKSPACE;
}

/** Returns the tenant's workspace names. Refetches them on entering another workspace, which may be new. */
function useWorkspaces(tenant: string | undefined, entered: string | undefined): string[] {
  const list = async (tenant: string) => ({ tenant, all: await listFirstOrEmpty(collection("workspaces", { tenant })) });
  const loaded = useLoaded(() => (tenant ? list(tenant) : undefined), [tenant, entered, useTick()]);
  return loaded && loaded.tenant === tenant ? loaded.all.map((item) => item.metadata.name) : [];
}

export function theme(chosen?: "light" | "dark"): "light" | "dark" {
  const dark = matchMedia("(prefers-color-scheme: dark)").matches;
  const now = chosen ?? (localStorage.getItem("theme") as "light" | "dark" | null) ?? (dark ? "dark" : "light");
  if (chosen) localStorage.setItem("theme", chosen);
  document.documentElement.style.colorScheme = localStorage.getItem("theme") ?? "";
  return now;
}

/** Returns the display name of the user's built-in account, or else their subject. */
function useOwnName(subject: string): string {
  const [user, setUser] = useState<User>();
  const account = userOf(subject);
  useEffect(() => {
    setUser(undefined);
    if (account) get<User>(apiPath(`rempart.identity/v1/users/${account}`)).then(setUser, () => {});
  }, [account]);
  return user?.spec.displayName || subject;
}

function Settings({ onLanguage }: { onLanguage: () => void }) {
  const { subject } = useSession();
  const name = useOwnName(subject);
  const [now, setNow] = useState(theme);
  const { busy, problem, run } = useTask();
  const other = now === "dark" ? "light" : "dark";
  const menu = useRef<HTMLDetailsElement>(null);
  useEffect(() => {
    const closeOnDismiss = (event: Event) => {
      const inside = event instanceof KeyboardEvent ? event.key !== "Escape" : menu.current?.contains(event.target as Node);
      if (menu.current?.open && !inside) menu.current.open = false;
    };
    addEventListener("click", closeOnDismiss);
    addEventListener("keydown", closeOnDismiss);
    return () => (removeEventListener("click", closeOnDismiss), removeEventListener("keydown", closeOnDismiss));
  }, []);
  return (
    <details class="menu end" ref={menu}>
      <summary>
        <span class="who">{name}</span>
        <span class="visually-hidden"> · {t.accountMenu}</span>
      </summary>
      <div>
        <p>
          {t.signedInAs} <b>{subject}</b>
        </p>
        <a href="/account" onClick={() => (menu.current!.open = false)}>
          {t.yourAccount}
        </a>
        <button type="button" class="quiet" onClick={() => setNow(theme(other))}>
          {t.themes[other]}
        </button>
        {languages.map(([code, name]) => (
          <button key={code} type="button" class="quiet" lang={code} onClick={() => (setLanguage(code), onLanguage())}>
            {name}
          </button>
        ))}
        <a href="/docs" target="_blank" rel="noreferrer">
          {t.apiReference}
        </a>
        <Button kind="quiet" busy={busy} onClick={() => void run(signOut).then((isDone) => (menu.current!.open = !isDone))}>
          {t.signOut}
        </Button>
        <ErrorNotice>{problem && t.signOutFailed}</ErrorNotice>
      </div>
    </details>
  );
}

export function Frame({
  path,
  params,
  onLanguage,
  children,
}: {
  path: string;
  params: Params;
  onLanguage: () => void;
  children: ComponentChildren;
}) {
  const session = useSession();
  const connectionLost = useConnectionLost();
  // The YAML editor takes its tenant and workspace from the `ref` parameter.
  const [, ofTenant, ofWorkspace] =
    /tenants\/([^/]+)(?:\/workspaces\/([^/]+))?\//.exec(new URLSearchParams(location.search).get("ref") ?? "") ?? [];
  const isOperatorPage = path.startsWith("/region") || (path === "/document" && !ofTenant);
  const tenant = params.tenant ?? (isOperatorPage ? undefined : (ofTenant ?? session.tenants?.[0]));
  const workspaces = useWorkspaces(tenant, params.workspace);
  const entered = params.workspace ?? ofWorkspace;
  useEffect(() => void (entered && localStorage.setItem(lastWorkspaceKey(tenant), entered)), [tenant, entered]);
  const workspace = entered ?? lastWorkspace(tenant, workspaces);
  const menu = isOperatorPage || !tenant ? (session.operator ? operatorMenu() : []) : tenantMenu(tenant, workspace);
  const tenants = [...new Set([...(session.tenants ?? []), ...(params.tenant ? [params.tenant] : [])])];
  const contexts = [
    ...tenants.map((name) => [`/t/${name}`, name] as const),
    ...(session.operator ? [["/region", t.region] as const] : []),
  ];
  const moveTo = (name: string) => navigate(`/t/${tenant}/w/${name}/${path.split("/")[5] ?? "instances"}`);
  return (
    <>
      <a class="skip" href="#main">
        {t.skipToContent}
      </a>
      <header>
        <a class="logo" href="/" aria-label={t.home}>
          <Logo />
        </a>
        {contexts.length > 0 && (
          <select
            aria-label={t.tenant}
            value={isOperatorPage ? "/region" : `/t/${tenant}`}
            onChange={(event) => navigate(event.currentTarget.value)}
          >
            {contexts.map(([address, name]) => (
              <option key={address} value={address} selected={address === (isOperatorPage ? "/region" : `/t/${tenant}`)}>
                {name}
              </option>
            ))}
          </select>
        )}
        {!isOperatorPage && workspaces.length > 0 && (
          <select aria-label={t.workspace} value={workspace} onChange={(event) => moveTo(event.currentTarget.value)}>
            {[...new Set([workspace, ...workspaces])].sort().map((name) => (
              <option key={name} value={name} selected={name === workspace}>
                {name}
              </option>
            ))}
          </select>
        )}
        <Palette
          entries={pagesOf([...menu, ...(session.operator && !isOperatorPage ? operatorMenu() : [])])}
          tenant={tenant}
          workspaces={[...new Set([workspace, ...workspaces])]}
        />
        <Settings onLanguage={onLanguage} />
      </header>
      <div class="below">
        <Navigation menu={menu} path={path} />
        <main id="main" tabIndex={-1}>
          {connectionLost && (
            <p class="notice busy" role="alert">
              {t.connectionLost}
            </p>
          )}
          {children}
        </main>
      </div>
      <Confirmation />
    </>
  );
}
