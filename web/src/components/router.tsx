// The client-side router. Links are plain `<a href>` elements; clicks on them change the URL without a page load.

import type { ComponentType } from "preact";
import { useEffect, useLayoutEffect, useState } from "preact/hooks";
import { t } from "../locales";

export type Params = Record<string, string>;
export type Page = ComponentType<{ params: Params }>;

/** A path pattern such as `/t/:tenant`, and the loader of its page. */
export type Route = readonly [path: string, load: () => Promise<Page>];

const CHANGED = "rempart:moved";

/** The checks of the forms on the page. Each returns whether leaving would lose text. */
const guards = new Set<() => boolean>();
const hasUnsavedWork = () => [...guards].some((guard) => guard());
const mayLeave = () => !hasUnsavedWork() || confirm(t.leaveUnsaved);

addEventListener("beforeunload", (event) => hasUnsavedWork() && event.preventDefault());

/** Asks before the user leaves the page while `isUnsaved` returns true. */
export function useLeaveGuard(isUnsaved: () => boolean): void {
  useLayoutEffect(() => {
    guards.add(isUnsaved);
    return () => void guards.delete(isUnsaved);
  });
}

/** The address of the page that is shown. The browser's own has already changed when it reports a step through the history. */
let shownAddress = location.href;

addEventListener("popstate", () => {
  const isSamePage = location.href.split("#")[0] === shownAddress.split("#")[0];
  if (isSamePage || mayLeave()) dispatchEvent(new Event(CHANGED));
  else history.pushState(null, "", shownAddress);
});

export function navigate(address: string, { replace = false } = {}): void {
  if (!mayLeave()) return;
  history[replace ? "replaceState" : "pushState"](null, "", address);
  dispatchEvent(new Event(CHANGED));
}

/** Updates query parameters, which hold page state such as filters and pagination. */
export function setQuery(changes: Record<string, string | undefined>, options?: { replace: boolean }): void {
  const query = new URLSearchParams(location.search);
  for (const [name, value] of Object.entries(changes)) {
    if (value) query.set(name, value);
    else query.delete(name);
  }
  const text = query.toString();
  navigate(location.pathname + (text && `?${text}`), options);
}

export function useUrl(): URL {
  const [address, setAddress] = useState(() => new URL(location.href));
  useEffect(() => {
    const moved = () => setAddress(new URL(location.href));
    const clicked = (event: MouseEvent) => {
      const link = (event.target as Element).closest?.("a");
      const plain = event.button === 0 && !(event.metaKey || event.ctrlKey || event.shiftKey || event.altKey);
      if (!link || !plain || event.defaultPrevented || link.target || link.origin !== location.origin) return;
      if (link.hasAttribute("download") || link.getAttribute("href")?.startsWith("#")) return;
      // The server renders these paths, so they need a full page load.
      if (/^\/(session|docs|manual|openapi)/.test(link.pathname)) return;
      event.preventDefault();
      navigate(link.href);
    };
    addEventListener(CHANGED, moved);
    document.addEventListener("click", clicked);
    return () => {
      removeEventListener(CHANGED, moved);
      document.removeEventListener("click", clicked);
    };
  }, []);
  shownAddress = address.href;
  return address;
}

export function match(routes: readonly Route[], path: string): { load: Route[1]; params: Params; pattern: string } | undefined {
  const parts = path.split("/").filter(Boolean);
  for (const [pattern, load] of routes) {
    const wanted = pattern.split("/").filter(Boolean);
    if (wanted.length !== parts.length) continue;
    if (!wanted.every((part, at) => part.startsWith(":") || part === parts[at])) continue;
    // Resource names need no escaping, so they are used in API paths unchanged.
    const named = wanted.flatMap((part, at) => (part.startsWith(":") ? [[part.slice(1), parts[at]!]] : []));
    return { load, params: Object.fromEntries(named) as Params, pattern };
  }
  return undefined;
}

/** Offers a reload, because browsers do not retry a module that failed to load. */
function NotLoaded() {
  return (
    <>
      <h1>{t.loadFailed}</h1>
      <p>{t.loadFailedHint}</p>
      <p>
        <button type="button" class="main" onClick={() => location.reload()}>
          {t.reload}
        </button>
      </p>
    </>
  );
}

const loaded = new Map<Route[1], Page>();

/** Returns the page component once its chunk has loaded. */
export function usePage(load: Route[1] | undefined): Page | undefined {
  const [, rerender] = useState(0);
  useEffect(() => {
    if (!load || loaded.has(load)) return;
    void load()
      .catch(() => NotLoaded)
      .then((page) => {
        loaded.set(load, page);
        rerender((count) => count + 1);
      });
  }, [load]);
  return load && loaded.get(load);
}
