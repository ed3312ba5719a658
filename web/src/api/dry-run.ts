// Dry runs, which check permissions, and find unknown fields and warnings, before anything is written.

import { useContext, useEffect, useState } from "preact/hooks";
import { localiseMessage, rememberWarnings } from "../messages";
import { t } from "../locales";
import { Problem, call, problemOf, type Request } from "./call";
import { apiPath } from "./path";
import { Dormant, useLoaded } from "./poll";
import type { DryRunAnswer, Verdict, ResourceWrite } from "./resource";
import { useTick } from "./tick";
import { isWorkflow, planWorkflow } from "./workflow";

const report = (about: "rights" | "writes", body: unknown) =>
  call<DryRunAnswer>({ method: "POST", path: `/providers/rempart.dry-run/v1/${about}`, body }).then(rememberWarnings);

const dryRun = async (about: "rights" | "writes", body: unknown) => (await report(about, body)).answers;

/** Returns the server's warnings about requests. One that it would refuse has none, and reports the refusal when it is sent. */
export async function warningsOf(requests: readonly Request[]): Promise<string[]> {
  const changes = requests.filter(({ path }) => path.startsWith("/providers/"));
  const writes = changes.filter((request) => !isWorkflow(request)).map(({ method, path, body }) => ({ method, path, body }));
  const answers: Promise<{ warnings?: string[] }>[] = changes.filter(isWorkflow).map((request) => planWorkflow(request));
  if (writes.length) answers.push(report("writes", { writes }));
  const ignoreRefusal = (error: unknown) => {
    // After 401, 408 and 429, the request was not judged, so the write could succeed without its warnings.
    const isRefusal = error instanceof Problem && error.status >= 400 && error.status < 500 && ![401, 408, 429].includes(error.status);
    if (isRefusal) return { warnings: [] };
    throw error;
  };
  return (await Promise.all(answers.map((answer) => answer.catch(ignoreRefusal)))).flatMap(({ warnings = [] }) => warnings);
}

/** A request that an action needs permission for. */
export type RequiredPermission = Pick<Request, "method" | "path">;

/** Returns the permission to create a resource of any name in a collection. */
export const createPermission = (collection: string): RequiredPermission => ({ method: "PUT", path: apiPath(collection) });

export const writePermission = (ref: string): RequiredPermission => ({ method: "PUT", path: apiPath(ref) });
export const deletePermission = (ref: string): RequiredPermission => ({ method: "DELETE", path: apiPath(ref) });

/** The API's limit on requests per dry run. */
const MAX_BATCH = 1000;
/** The batching window, within which the buttons of a page share one request. */
const BATCH_MS = 40;
let batch: { requests: RequiredPermission[]; answers: Promise<Verdict[]> } | undefined;

/** Returns the reason if the user lacks this permission. */
export async function checkPermission({ method, path }: RequiredPermission): Promise<string | undefined> {
  if (!batch || batch.requests.length === MAX_BATCH) {
    const requests: RequiredPermission[] = [];
    const send = () => {
      if (batch?.requests === requests) batch = undefined;
      return dryRun("rights", { requests });
    };
    batch = { requests, answers: new Promise((go) => setTimeout(go, BATCH_MS)).then(send) };
  }
  const position = batch.requests.push({ method, path }) - 1;
  const problem = (await batch.answers)[position]?.problem;
  return problem?.status === 403 ? localiseMessage(problem.detail, problem.detailId) : undefined;
}

/** Returns the reason if the user lacks all of these permissions. Returns `undefined` while unknown; the API enforces them anyway. */
export function usePermissionError(requires: RequiredPermission | readonly RequiredPermission[] = []): string | undefined {
  const required = [requires].flat();
  const key = required.map(({ method, path }) => method + path).join();
  const check = () => Promise.all(required.map(checkPermission)).then((all) => (all.every(Boolean) ? all[0] : undefined));
  // Poll, because not every user receives events for role changes.
  return useLoaded(check, [key, useTick()]);
}

/** Rejects misspelt fields, which the API would silently ignore. */
export async function checkFields(all: readonly ResourceWrite[]): Promise<void> {
  const answers = await dryRun("writes", { writes: all.map(({ ref, body }) => ({ path: apiPath(ref), body })) });
  const fieldErrors = answers
    .flatMap((verdict) => verdict.unknownFields ?? [])
    .map(({ pointer, nearest }) => ({ pointer: `/spec${pointer}`, reason: t.unknownField(nearest) }));
  const message = fieldErrors.map(({ pointer, reason }) => `${pointer.slice(1).replaceAll("/", ".")} ${reason}`).join(" ");
  if (fieldErrors.length) throw new Problem(422, message, fieldErrors);
}

/** The pause in typing after which a write is checked. */
const SETTLE_MS = 200;

/** Checks a write whenever it changes. `refusal` is the error that it would get, or the error of the dry run itself. */
export function useRefusal(write: ResourceWrite | undefined): { checked: boolean; refusal: unknown } {
  const key = JSON.stringify(write);
  const [answer, setAnswer] = useState<{ key: string; refusal: unknown }>();
  // The answer also depends on the state of other resources.
  const tick = useTick();
  const isDormant = useContext(Dormant);
  useEffect(() => {
    if (!write || isDormant) return;
    let stale = false;
    const check = async () => {
      const problem = (await dryRun("writes", { writes: [{ path: apiPath(write.ref), body: write.body }] }))[0]?.problem;
      return problem && problemOf({ status: problem.status, statusText: problem.title }, JSON.stringify(problem));
    };
    const show = (refusal: unknown) => stale || setAnswer({ key, refusal });
    const timer = setTimeout(() => void check().then(show, show), SETTLE_MS);
    return () => ((stale = true), clearTimeout(timer));
  }, [key, tick]);
  const checked = answer !== undefined && answer.key === key;
  return { checked, refusal: checked ? answer.refusal : undefined };
}
