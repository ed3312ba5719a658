// When to ask again for what has no events: searches, sums, the audit trail, and the time that has passed.

import { useEffect, useState } from "preact/hooks";

const EVERY_MS = 15_000;
const waiting = new Set<() => void>();

/** Now: something has just been changed. */
export const tick = () => waiting.forEach((wake) => wake());

setInterval(() => document.hidden || tick(), EVERY_MS);

/** A number that is another one whenever it is time. */
export function useTick(): number {
  const [count, setCount] = useState(0);
  useEffect(() => {
    const wake = () => setCount((before) => before + 1);
    waiting.add(wake);
    return () => void waiting.delete(wake);
  }, []);
  return count;
}
