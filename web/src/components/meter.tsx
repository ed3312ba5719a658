// A meter that shows an amount and its limit.

import { number } from "./format";

interface Props {
  label: string;
  used: number;
  limit?: number | undefined;
  show?: (amount: number) => string;
  /** Whether the limit is the healthy value, so that anything less is shown as a fault. */
  whole?: boolean;
  /** Whether the amount is progress towards the limit, so that approaching it is no warning. */
  progress?: boolean;
}

export function Meter({ label, used, limit, show = number, whole, progress }: Props) {
  const share = !limit ? (limit === 0 && used ? 100 : 0) : Math.min(100, (100 * used) / limit);
  const usageTone = share >= 100 ? "bad" : share >= 80 ? "busy" : "good";
  const tone = whole ? (used === limit ? "good" : "bad") : progress ? "good" : usageTone;
  return (
    <div class="meter">
      <span>{label}</span>
      <b>
        {show(used)}
        {limit !== undefined && <small> / {show(limit)}</small>}
      </b>
      {limit !== undefined && (
        <span
          class={`bar ${tone}`}
          role={progress ? "progressbar" : "meter"}
          aria-label={label}
          aria-valuemin={0}
          aria-valuemax={limit}
          aria-valuenow={Math.min(used, limit)}
        >
          <span style={{ width: `${share}%` }} />
        </span>
      )}
    </div>
  );
}
