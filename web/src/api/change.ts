// Optimistic concurrency control: read-modify-write, diffs and three-way merges.

import { Problem, get, put } from "./call";
import { apiPath } from "./path";
import type { Body, Resource } from "./resource";

/** Applies `edit` to the latest version of a resource, retrying after concurrent changes. */
export async function change<R extends { metadata: { resourceVersion?: number } }>(
  ref: string,
  edit: (view: R) => Body,
): Promise<void> {
  for (let attempt = 0; ; attempt++) {
    const view = await get<R>(apiPath(ref));
    try {
      await put(ref, edit(view), view.metadata.resourceVersion);
      return;
    } catch (error) {
      if (attempt >= 4 || !(error instanceof Problem && error.status === 412)) throw error;
      const now = await get<R>(apiPath(ref));
      // The version is unchanged, so the failure was not caused by a concurrent change.
      if (now.metadata.resourceVersion === view.metadata.resourceVersion) throw error;
    }
  }
}

/** Returns the writable fields of a resource, all of which a PUT must repeat. */
export function bodyOf<Spec>({
  labels,
  annotations,
  extensions,
  spec,
}: {
  labels?: Record<string, string>;
  annotations?: Record<string, string>;
  extensions?: Record<string, string>;
  spec: Spec;
}): Body {
  return {
    ...(labels && { labels }),
    ...(annotations && { annotations }),
    ...(extensions && { extensions }),
    spec: spec as Body["spec"],
  };
}

/** Returns the body that changes some fields of a resource's spec and keeps everything else. */
export const withSpec = <Spec>(view: Resource<Spec, unknown>, changes: Partial<Record<keyof Spec, unknown>>) =>
  bodyOf({ ...view, spec: { ...view.spec, ...changes } });

export type Difference = readonly [path: string, base: unknown, theirs: unknown];

const equal = (a: unknown, b: unknown) => JSON.stringify(a) === JSON.stringify(b);
const hasMembers = (value: unknown): value is Record<string, unknown> => typeof value === "object" && value !== null;

/** Returns the differences between two documents, down to individual values. */
export function differences(base: unknown, theirs: unknown, path = ""): Difference[] {
  if (equal(base, theirs)) return [];
  if (!hasMembers(base) || !hasMembers(theirs)) return [[path || "/", base, theirs]];
  const members = [...new Set([...Object.keys(base), ...Object.keys(theirs)])];
  return members.flatMap((member) => differences(base[member], theirs[member], path ? `${path}.${member}` : member));
}

/** The concurrent changes that the user must see before an action continues. */
export class Conflict extends Error {
  constructor(readonly changes: readonly Difference[]) {
    super();
  }
}

/** Throws a `Conflict` unless the user has already accepted all these changes. */
export function checkAccepted(changes: readonly Difference[], accepted: readonly Difference[]): void {
  if (changes.some((change) => !accepted.some((other) => equal(change, other)))) throw new Conflict(changes);
}

/** Returns the difference that shows that a resource was deleted and created again, if it was. */
export const replacementOf = (before: Resource<unknown, unknown>, now: Resource<unknown, unknown>) =>
  differences(before.metadata.createdAt, now.metadata.createdAt, "metadata.createdAt");

/** One value of a document: as it was stored at the opening of a form and is now, and as the form writes it. */
interface Versions {
  opened: unknown;
  latest: unknown;
  /** The form's output before the user's changes. It may spell out defaults that `opened` omits. */
  untouched: unknown;
  edited: unknown;
  /** The form's output for the latest version. It differs from `edited` if the form adds to a list, or removes from one. */
  reapplied: unknown;
}

/** Applies only the user's changes to the latest version. Adds the concurrent changes that this overwrites to `conflicts`. */
export function rebased(versions: Versions, conflicts: Difference[], path = ""): unknown {
  const { opened, latest, untouched, edited, reapplied } = versions;
  if (equal(untouched, edited)) return latest;
  const all = Object.values(versions).filter((value) => value !== undefined);
  if (edited === undefined || !all.every((value) => hasMembers(value) && !Array.isArray(value))) {
    if (!equal(opened, latest) && !equal(latest, edited) && equal(edited, reapplied)) conflicts.push([path, opened, latest]);
    return reapplied;
  }
  const members = [...new Set(all.flatMap((value) => Object.keys(value as object)))].map((member) => {
    const inside = Object.fromEntries(Object.entries(versions).map(([version, value]) => [version, value?.[member]]));
    return [member, rebased(inside as unknown as Versions, conflicts, path ? `${path}.${member}` : member)];
  });
  return Object.fromEntries(members.filter(([, value]) => value !== undefined));
}

/** Merges additions and removals. An item that both sides changed is matched by position. */
function mergedList(base: unknown[], mine: unknown[], theirs: unknown[]): unknown[] {
  const has = (list: unknown[], a: unknown) => list.some((b) => equal(a, b));
  const gone = base.filter((item) => !has(theirs, item));
  if (gone.some((item) => !has(mine, item)) && base.length === mine.length && base.length === theirs.length)
    return theirs.map((item, at) => merged(base[at], mine[at], item));
  const kept = mine.filter((item) => !has(gone, item));
  const all = [...kept, ...theirs.filter((item) => !has(base, item) && !has(kept, item))];
  return all.length === theirs.length && all.every((item) => has(theirs, item)) ? theirs : all;
}

/** Three-way merge: applies the changes from `base` to `theirs` on top of `mine`. */
export function merged<T>(base: T, mine: T, theirs: T): T {
  if (equal(base, theirs)) return mine;
  if (Array.isArray(theirs)) return (Array.isArray(base) && Array.isArray(mine) ? mergedList(base, mine, theirs) : theirs) as T;
  if (!hasMembers(base) || !hasMembers(mine) || !hasMembers(theirs)) return theirs;
  const members = [...new Set([...Object.keys(mine), ...Object.keys(theirs)])];
  const all = members.map((member) => [member, merged<unknown>(base[member], mine[member], theirs[member])]);
  return Object.fromEntries(all.filter(([, value]) => value !== undefined)) as T;
}
