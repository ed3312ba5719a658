// Resources as they are now, by the API's events. A tab has one connection for all that its page shows, two for a long list, and none
// while nobody looks at it: browsers allow six for each site.

import { useEffect, useState } from "preact/hooks";
import { Problem, get } from "./call";
import { siblings } from "./path";
import type { Resource } from "./resource";

export interface Watched {
  /** By `ref`; of collections all there is. */
  items: ReadonlyMap<string, Resource>;
  /** What `items` is the answer to: for a moment, that is what was asked before. */
  refs: ReadonlySet<string>;
  /** Everything that is asked for has been sent once. */
  current: boolean;
  /** Why some of it is not shown. */
  problem?: Problem;
}

interface Reader {
  refs: ReadonlySet<string>;
  show: (watched: Watched) => void;
}

/** The API takes so many on one connection. */
const MOST = 64;
const readers = new Set<Reader>();
/** What cannot be watched, and why. */
const barred = new Map<string, Problem>();
let sources: EventSource[] = [];
/** What the connection is for, and what has been sent of that. */
let asked: string[] = [];
let known: ReadonlyMap<string, Resource> = new Map();
let sent: ReadonlySet<string> = new Set();
let arranging = false;
/** Connections in a row that were refused. */
let refusals = 0;

let setBroken = (_broken: boolean) => {};

function tell(reader: Reader): void {
  const refs = [...reader.refs];
  if (!refs.every((ref) => sent.has(ref) || barred.has(ref))) return;
  const items = [...known].filter(([ref]) => reader.refs.has(ref) || reader.refs.has(siblings(ref)));
  // Where nothing exists yet, there is nothing to show, and nothing wrong.
  const problem = refs.map((ref) => barred.get(ref)).find((why) => why && why.status !== 404);
  reader.show({ items: new Map(items), refs: reader.refs, current: true, ...(problem && { problem }) });
}

/** Soon, and once for all that come and go together with a page. */
function arrange(): void {
  if (arranging) return;
  arranging = true;
  queueMicrotask(() => {
    arranging = false;
    const refs = [...new Set([...readers].flatMap((reader) => [...reader.refs]))].filter((ref) => !barred.has(ref)).sort();
    const same = refs.join() === asked.join();
    if (!same || document.hidden) disconnect();
    asked = refs;
    if (!refs.length || document.hidden) setBroken(false);
    if (!refs.length) readers.forEach(tell);
    else if (!sources.length && !document.hidden) connect(refs);
    else if (same) readers.forEach(tell);
  });
}

function disconnect(): void {
  sources.forEach((source) => source.close());
  sources = [];
}

function connect(refs: string[]): void {
  const count = Math.ceil(refs.length / MOST);
  const parts = new Map<number, [string, Resource][]>();
  sources = Array.from({ length: count }, (_, at) =>
    listen(refs.slice(at * MOST, (at + 1) * MOST), (items) => {
      if (parts.set(at, [...items]).size < count) return;
      refusals = 0;
      known = new Map([...parts.values()].flat());
      sent = new Set(refs);
      readers.forEach(tell);
    }),
  );
}

function listen(refs: string[], onCurrent: (items: ReadonlyMap<string, Resource>) => void): EventSource {
  const items = new Map<string, Resource>();
  const opened = new EventSource(
    `/providers/rempart.events/v1/events?${refs.map((ref) => `of=${encodeURIComponent(ref)}`).join("&")}`,
  );
  const on = (name: string, take: (data: string) => void) =>
    opened.addEventListener(name, (event) => take((event as MessageEvent<string>).data));
  on("reset", () => items.clear());
  on("changed", (data) => {
    const resource = JSON.parse(data) as Resource;
    items.set(resource.metadata.ref, resource);
  });
  on("gone", (data) => items.delete((JSON.parse(data) as { ref: string }).ref));
  on("current", () => onCurrent(items));
  on("open", () => setBroken(false));
  on("error", () => {
    if (!sources.includes(opened)) return;
    setBroken(true);
    // The browser connects again by itself, unless it was refused.
    if (opened.readyState !== EventSource.CLOSED) return;
    disconnect();
    void findRefused(refs);
  });
  return opened;
}

/** An EventSource does not tell why it was refused. Plain requests do, and ask to sign in where that helps. */
async function findRefused(refs: string[]): Promise<void> {
  await Promise.all(
    refs.map((ref) =>
      get(`/providers/${ref}?limit=1`).catch((error: unknown) => {
        if (error instanceof Problem && [403, 404].includes(error.status)) barred.set(ref, error);
      }),
    ),
  );
  setTimeout(arrange, Math.min(30_000, 300 * 2 ** refusals++));
}

document.addEventListener("visibilitychange", arrange);

/** Longer than a browser takes to connect again. */
const PATIENCE_MS = 5000;

/** Whether no events have been able to come for a while. For the frame alone. */
export function useCutOff(): boolean {
  const [broken, set] = useState(false);
  const [long, setLong] = useState(false);
  setBroken = set;
  useEffect(() => {
    if (!broken) return;
    const timer = setTimeout(() => setLong(true), PATIENCE_MS);
    return () => (clearTimeout(timer), setLong(false));
  }, [broken]);
  return long;
}

const NOTHING: Watched = { items: new Map(), refs: new Set(), current: false };

/** Watches resources and whole collections by their `ref`. What is shown stays while more is asked for. */
export function useWatch(refs: readonly string[]): Watched {
  const key = refs.join("\n");
  const [watched, show] = useState(NOTHING);
  useEffect(() => {
    if (!key) return show(NOTHING);
    const reader = { refs: new Set(key.split("\n")), show };
    // What did not exist, or was not allowed, may be by now.
    reader.refs.forEach((ref) => barred.delete(ref));
    readers.add(reader);
    arrange();
    return () => {
      readers.delete(reader);
      arrange();
    };
  }, [key]);
  return watched;
}

/** One resource, until it is gone. */
export function useResource<R extends Resource<unknown, unknown>>(ref: string): { view?: R; gone: boolean; problem?: Problem } {
  const { items, current, problem } = useWatch([ref]);
  const view = items.get(ref) as R | undefined;
  return { ...(view && { view }), gone: current && !view, ...(problem && { problem }) };
}
