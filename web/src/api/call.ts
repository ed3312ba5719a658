// API requests, authenticated by the session cookie. If the session has expired, the user is asked to sign in again and the request is
// then retried, so form input is not lost.

import type { Body, Page, Problem as ProblemBody, Resource } from "./resource";
import { t } from "../locales";
import { localiseProblem, type FieldError } from "../messages";
import { apiPath, nameOf, siblings } from "./path";

/** An API error, with its message in the console's language. */
export class Problem extends Error {
  constructor(
    readonly status: number,
    message: string,
    readonly fieldErrors: readonly FieldError[] = [],
    /** The stable identifier of the cause, if the error has one. Never test the message. */
    readonly code?: string,
  ) {
    super(message);
  }
}

/** Converts an error response to a `Problem`. */
export async function problemOf({ status, statusText }: Pick<Response, "status" | "statusText">, text: string): Promise<Problem> {
  let body: Partial<ProblemBody> = {};
  try {
    body = JSON.parse(text);
  } catch {
    // Not JSON, so probably a proxy's error page.
  }
  if (!body.detail) return new Problem(status, `${status} ${statusText}`);
  if (body.code === "cluster-version") return new Problem(status, t.errors.upgradeInProgress, [], body.code);
  // The server's advice for this refusal is about headers.
  if (body.detailId?.id === "resource.exists") return new Problem(status, t.errors.nameTaken(nameOf(String(body.detailId.args?.[0]))), [], body.code);
  const { message, fieldErrors } = await localiseProblem(
    withoutOwnRef(body.detail, body.instance),
    (body.sources ?? []).map((source) => source.pointer),
    body.detailId,
  );
  return new Problem(status, message, fieldErrors, body.code);
}

/** Removes the `ref` that a workflow puts before field errors, if it is that of the workflow's own resource. */
function withoutOwnRef(detail: string, requestPath = ""): string {
  const [, path = "", fieldErrors] = /^[a-z.]+\/v\d\w*(\/.+?): (\/[^]*)$/.exec(detail) ?? [];
  // `edit-routes` is addressed to a network, but its form edits one route table.
  const isOwn = siblings(requestPath).endsWith(encodeURI(path)) || requestPath.endsWith("/edit-routes");
  return fieldErrors && isOwn ? fieldErrors : detail;
}

type SignIn = () => Promise<void>;
let signInAgain: SignIn = () => Promise.reject(new Problem(401, "signed out"));
export function whenSignedOut(ask: SignIn): void {
  signInAgain = ask;
}

export interface Request {
  method: "GET" | "PUT" | "POST" | "DELETE";
  path: string;
  body?: unknown;
  headers?: Record<string, string>;
}

/** Called before a retry. The previous attempt may have succeeded even though its response was lost. */
type OnRetry = () => void;

const RETRIES = 5;
const pause = (ms: number) => new Promise((done) => setTimeout(done, ms));

export async function call<T>(request: Request, signal?: AbortSignal, onRetry?: OnRetry): Promise<T> {
  const isRepeatable = request.method !== "POST" || /^\/providers\/rempart\.dry-run\/|\?dryRun=true$/.test(request.path);
  for (let attempt = 0; ; attempt++) {
    const response = await send(request, signal).catch((error: unknown) => {
      if (signal?.aborted || attempt >= RETRIES || !isRepeatable) throw unreachable(error);
      return undefined;
    });
    if (response?.status === 401 && attempt < RETRIES) {
      await signInAgain();
    } else if (response && (response.status !== 503 || attempt >= RETRIES || !isRepeatable)) {
      return read<T>(response);
    } else {
      // The controller may have just lost its leader, or be in the middle of a replacement.
      await pause(200 * 2 ** attempt);
      onRetry?.();
    }
  }
}

function send({ method, path, body, headers }: Request, signal?: AbortSignal): Promise<Response> {
  const sent: RequestInit = { method, headers: { "x-rempart-web": "1", accept: "application/json", ...headers } };
  if (signal) sent.signal = signal;
  if (body !== undefined) {
    sent.body = JSON.stringify(body);
    sent.headers = { ...sent.headers, "content-type": "application/json" };
  }
  return fetch(path, sent);
}

export function unreachable(error: unknown): unknown {
  return error instanceof TypeError ? new Problem(0, "unreachable") : error;
}

async function read<T>(response: Response): Promise<T> {
  const text = await response.text();
  if (response.ok) return (text ? JSON.parse(text) : undefined) as T;
  throw await problemOf(response, text);
}

export const get = <T>(path: string, signal?: AbortSignal) => call<T>({ method: "GET", path }, signal);

/** Returns a resource, or `undefined` if it does not exist or the caller may not read it. */
export async function find<R>(ref: string): Promise<R | undefined> {
  return get<R>(apiPath(ref)).catch((error: unknown) => {
    if (error instanceof Problem && [403, 404].includes(error.status)) return undefined;
    throw error;
  });
}

/** Returns the first page of a collection, which is enough to offer a choice. */
export async function listFirst<R = Resource>(collection: string, limit = 200): Promise<R[]> {
  return (await get<Page<R>>(`${apiPath(collection)}?limit=${limit}`)).items;
}

/** Like `listFirst`, but returns an empty list if the caller may not list the collection or its parent does not exist yet. */
export const listFirstOrEmpty = <R = Resource>(collection: string, limit?: number) =>
  listFirst<R>(collection, limit).catch((error: unknown): R[] => {
    if (error instanceof Problem && [403, 404].includes(error.status)) return [];
    throw error;
  });

/** Writes `body`. With a version, the write fails if the resource has changed since that version. */
export const put = <R = Resource>(ref: string, body: Body, version?: number) =>
  call<R>({ method: "PUT", path: apiPath(ref), body, headers: versionHeader(version) });

/** Builds a request that creates a resource and fails if it already exists. */
export const createRequest = (ref: string, body: Body): Request => ({
  method: "PUT",
  path: apiPath(ref),
  body,
  headers: { "if-none-match": "*" },
});

export async function create(ref: string, body: Body): Promise<void> {
  let retried = false;
  try {
    await call<Resource>(createRequest(ref, body), undefined, () => (retried = true));
  } catch (error) {
    const createdByRetry = retried && error instanceof Problem && error.status === 412 && (await find(ref));
    if (!createdByRetry) throw error;
  }
}

export const remove = (ref: string, version?: number) =>
  call<void>({ method: "DELETE", path: apiPath(ref), headers: versionHeader(version) });

/** Continues an action that has created `ref`. If the rest fails or is cancelled, that resource is deleted again. */
export async function orRemove(ref: string, signal: AbortSignal, rest: () => Promise<unknown>): Promise<void> {
  // This request outlives the page.
  const removeOnExit = () => void fetch(apiPath(ref), { method: "DELETE", headers: { "x-rempart-web": "1" }, keepalive: true });
  addEventListener("pagehide", removeOnExit);
  try {
    signal.throwIfAborted();
    await rest();
  } catch (error) {
    await remove(ref).catch(() => {});
    throw error;
  } finally {
    removeEventListener("pagehide", removeOnExit);
  }
}

/** Builds the request for an action on a resource, such as `cordon`. */
export const actionRequest = (ref: string, action: string, body?: unknown): Request => ({
  method: "POST",
  path: `${apiPath(ref)}/${action}`,
  body,
});

export const post = (path: string, body?: unknown) => call<void>({ method: "POST", path, body });

const versionHeader = (version: number | undefined): Record<string, string> =>
  version === undefined ? {} : { "if-unmodified-since": String(version) };
