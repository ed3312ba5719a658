// The sign-in session. Its cookie is handled by the browser; scripts cannot read it.

import { Problem, problemOf, unreachable } from "./call";

export interface Session {
  subject: string;
  operator: boolean;
  expiresAt: string;
  /** The tenants in which the subject is an owner or has a role. */
  tenants?: string[];
}

/** Returns the name of a built-in account, or `undefined` for any other subject. */
export const userOf = (subject: string) => /^user:(.+)/.exec(subject)?.[1];

export interface Issuer {
  prefix: string;
  title: string;
}

export type SessionState = { session: Session } | { issuers: Issuer[] };

const fetchSession = (request?: RequestInit) =>
  fetch("/session", request).catch((error: unknown) => Promise.reject(unreachable(error)));

export async function whoAmI(): Promise<SessionState> {
  // Set no headers, so that the browser reuses the request that the HTML preloads.
  const response = await fetchSession();
  const body = (await response.json().catch(() => ({}))) as Partial<Session> & { issuers?: Issuer[] };
  if (body.subject) return { session: body as Session };
  if (body.issuers) return { issuers: body.issuers };
  throw new Problem(response.status, `${response.status} ${response.statusText}`);
}

/** The storage key of the last session, which is used for the first render while the server confirms it. */
const STORAGE_KEY = "session";

export function remembered(): Session | undefined {
  const stored = sessionStorage.getItem(STORAGE_KEY);
  return stored ? (JSON.parse(stored) as Session) : undefined;
}

export function remember(session: Session | undefined): void {
  if (session) sessionStorage.setItem(STORAGE_KEY, JSON.stringify(session));
  else sessionStorage.removeItem(STORAGE_KEY);
}

export function signInUrl(issuer: Issuer, next: string): string {
  return `/session/sign-in/${encodeURIComponent(issuer.prefix)}?next=${encodeURIComponent(next)}`;
}

/** Redeems a sign-in link from `rempart web`. Accepts the whole link or only its fragment. */
export async function redeem(text: string): Promise<Session> {
  const link = text.trim().replace(/^.*#(link=)?/, "");
  const response = await fetchSession({
    method: "POST",
    headers: { "content-type": "application/json", "x-rempart-web": "1" },
    body: JSON.stringify({ link }),
  });
  if (!response.ok) throw await problemOf(response, await response.text());
  return response.json() as Promise<Session>;
}

/** Ends the session on the server. If that fails, the user is still signed in. */
export async function signOut(): Promise<void> {
  const response = await fetchSession({ method: "DELETE", headers: { "x-rempart-web": "1" } });
  if (!response.ok) throw await problemOf(response, await response.text());
  remember(undefined);
  location.assign("/");
}

/** The page of an invitation, and the storage key of its `USER:SECRET`. */
export const INVITATION = "/invitation";

/**
 * Keeps the invitation in `link` for this tab, and returns whether there is one. It then survives a reload and a visit to an identity
 * provider, without staying in the address bar.
 */
export function keepInvitation(link: string): boolean {
  const invitation = /#invitation=(\S+)/.exec(link)?.[1];
  if (invitation) sessionStorage.setItem(INVITATION, invitation);
  return Boolean(invitation);
}

/** Returns whether the page asks for a decision, to which every way of signing in must return. */
export const awaitsDecision = () => ["/login", "/join"].includes(location.pathname);

/** The storage key of that page's address, for a sign-in link that is opened in the same tab. */
export const RETURN_TO = "return to";
