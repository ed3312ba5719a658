// Loading and polling, for data that is not watched. Answers that the server aggregates have no events.

import { createContext } from "preact";
import { useContext, useEffect, useState } from "preact/hooks";
import { get } from "./call";
import { useTick } from "./tick";

/** Fetches `path` repeatedly while the tab is visible, and after each action. The last answer stays available after an error. */
export function usePolled<T>(path: string, intervalMs: number): { now: T | undefined; error: unknown } {
  const [result, setResult] = useState<{ now: T | undefined; error: unknown }>({ now: undefined, error: undefined });
  const tick = useTick();
  useEffect(() => {
    const controller = new AbortController();
    let timer: ReturnType<typeof setTimeout> | undefined;
    // One request at a time, so that an older answer never replaces a newer one.
    const poll = async () => {
      if (!document.hidden)
        await get<T>(path, controller.signal).then(
          (now) => setResult({ now, error: undefined }),
          (error: unknown) => controller.signal.aborted || setResult(({ now }) => ({ now, error })),
        );
      if (!controller.signal.aborted) timer = setTimeout(poll, intervalMs);
    };
    void poll();
    return () => (controller.abort(), clearTimeout(timer));
  }, [path, tick]);
  return result;
}

/** Whether a component only renders the button of its closed dialog, and so loads nothing. */
export const Dormant = createContext(false);

/** Loads data that a page can do without, whenever `inputs` change. Errors are ignored, and the last result stays until the next. */
export function useLoaded<T>(load: () => Promise<T> | undefined, inputs: readonly unknown[]): T | undefined {
  const [result, setResult] = useState<T>();
  const isDormant = useContext(Dormant);
  useEffect(() => {
    if (isDormant) return;
    let stale = false;
    void load()?.then(
      (loaded) => stale || setResult(loaded),
      () => {},
    );
    return () => void (stale = true);
  }, inputs);
  return result;
}
