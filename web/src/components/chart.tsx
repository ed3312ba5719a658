// A line chart over time. Pointing at it shows the values of one moment; otherwise the legend has the latest ones.

import { useState } from "preact/hooks";
import { locale } from "../locales";

interface Props<P> {
  title: string;
  /** The points, oldest first. */
  points: readonly P[];
  /** At most two lines, which differ in colour and in their dashes. */
  lines: readonly { label: string; valueOf: (point: P) => number }[];
  from: string;
  to: string;
  stepSeconds: number;
  /** Returns the top of the vertical axis for the largest value. */
  topOf: (largest: number) => number;
  format: (value: number) => string;
}

const DAY_MS = 86_400_000;

export function Chart<P extends { at: string }>({ title, points, lines, from, to, stepSeconds, topOf, format }: Props<P>) {
  const [pointed, setPointed] = useState<number>();
  const [start, span] = [Date.parse(from), Date.parse(to) - Date.parse(from)];
  const xOf = (point: P) => (100 * (Date.parse(point.at) - start)) / span;
  const top = topOf(Math.max(0, ...lines.flatMap(({ valueOf }) => points.map(valueOf))));
  // A line is interrupted while the guest was off.
  const runs: P[][] = [];
  for (const [at, point] of points.entries()) {
    const continues = at > 0 && Date.parse(point.at) - Date.parse(points[at - 1]!.at) <= stepSeconds * 1000;
    if (continues) runs.at(-1)!.push(point);
    else runs.push([point]);
  }
  const distance = (point: P) => Math.abs(xOf(point) - (pointed ?? 100));
  const nearest = points.reduce<P | undefined>((best, point) => (best && distance(best) <= distance(point) ? best : point), undefined);
  // The last point of a guest that has stopped is not a current value.
  const isStale = pointed === undefined && nearest && Date.parse(to) - Date.parse(nearest.at) > (stepSeconds + 60) * 1000;
  const shown = isStale ? undefined : nearest;
  const time = (at: number, isExact = false) =>
    new Date(at).toLocaleString(locale, {
      ...(span > DAY_MS && { day: "numeric", month: "short" }),
      ...((span <= DAY_MS || isExact) && { hour: "numeric", minute: "2-digit" }),
    });
  const follow = ({ clientX, currentTarget }: { clientX: number; currentTarget: Element }) => {
    const { left, width } = currentTarget.getBoundingClientRect();
    setPointed((100 * (clientX - left)) / width);
  };
  return (
    <figure class="chart">
      <figcaption>
        <b>{title}</b>
        {pointed !== undefined && shown && <small>{time(Date.parse(shown.at), true)}</small>}
        {lines.map(({ label, valueOf }, at) => (
          <span key={label} class={`key line-${at}`}>
            {label} {shown ? format(valueOf(shown)) : "–"}
          </span>
        ))}
      </figcaption>
      <div class="axis" aria-hidden="true">
        <span>{format(top)}</span>
        <span>{format(top / 2)}</span>
        <span>0</span>
      </div>
      <svg
        viewBox="0 0 100 100"
        preserveAspectRatio="none"
        aria-hidden="true"
        onPointerMove={follow}
        onPointerLeave={() => setPointed(undefined)}
      >
        <path class="grid" d="M0 0H100M0 50H100M0 100H100" />
        {lines.map(({ valueOf }, at) =>
          runs.map((run) => {
            const path = `M${run.map((point) => `${xOf(point)} ${100 - (100 * valueOf(point)) / top}`).join("L")}h0.01`;
            return (
              <g key={at + run[0]!.at} class={`line-${at}`}>
                <path class="area" d={`${path}V100H${xOf(run[0]!)}Z`} />
                <path class="line" d={path} />
              </g>
            );
          }),
        )}
        {pointed !== undefined && shown && <path class="cursor" d={`M${xOf(shown)} 0V100`} />}
      </svg>
      <div class="times" aria-hidden="true">
        {[0, 0.5, 1].map((share) => (
          <span key={share}>{time(start + share * span)}</span>
        ))}
      </div>
    </figure>
  );
}
