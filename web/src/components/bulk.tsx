// Bulk actions on selected rows, with a result for each row.

import { useState } from "preact/hooks";
import { type RequiredPermission } from "../api/dry-run";
import { useLoaded } from "../api/poll";
import { t } from "../locales";
import { DialogButton, errorMessage, type Attempt } from "./dialog";
import type { Snippets } from "./commands";
import { Checkbox } from "./field";
import { dialog } from "./opening";
import { Badge } from "./state";

/** An action on one row, ready to be confirmed. */
export interface PreparedAction {
  snippets: Snippets;
  /** A description of the side effects. */
  sideEffects?: string;
  warnings?: string[] | undefined;
  task: () => Promise<unknown>;
}

export interface BulkAction<R> {
  label: string;
  description: string;
  /** Whether the action is irreversible. The user must then type its label to confirm. */
  danger?: boolean;
  /** The label of an optional checkbox, initially unchecked. `prepare` receives its state. */
  option?: string;
  /** Returns the reason why the action does not apply to a row. */
  disabledReason: (row: R) => string | undefined;
  requires: (row: R) => RequiredPermission;
  prepare: (row: R, option: boolean) => Promise<PreparedAction>;
}

interface Props<R> {
  rows: readonly R[];
  nameOf: (row: R) => string;
  actions: readonly BulkAction<R>[];
}

/** The maximum number of concurrent requests. */
const CONCURRENCY = 6;

/** Maps `items` in order, with at most `CONCURRENCY` tasks in flight. */
async function mapLimited<T, U>(items: readonly T[], task: (item: T) => Promise<U>): Promise<U[]> {
  const results: U[] = [];
  // The workers share one iterator, so each item is taken once.
  const queue = items.entries();
  const work = async () => {
    for (const [at, item] of queue) results[at] = await task(item);
  };
  await Promise.all(Array.from({ length: CONCURRENCY }, work));
  return results;
}

const mergeSnippets = (all: Snippets[]): Snippets => ({
  rempart: all.flatMap((item) => item.rempart ?? []).join("\n"),
  requests: all.flatMap((item) => item.requests),
  terraform: all.flatMap((item) => item.terraform ?? []).join("\n"),
});

export const Bulk = <R,>({ actions, ...props }: Props<R>) => (
  // The group stays without rows, because an open dialog still shows the results of those that it has deleted.
  <div {...(props.rows.length > 0 && { class: "row chosen", role: "group", "aria-label": t.selectedCount(props.rows.length) })}>
    {props.rows.length > 0 && <b>{t.selectedCount(props.rows.length)}</b>}
    {actions.map((action) => (
      <BulkButton key={action.label} action={action} {...props} />
    ))}
  </div>
);

const BulkButton = dialog(<R,>({ rows, nameOf, action }: Omit<Props<R>, "actions"> & { action: BulkAction<R> }) => {
  const [results, setResults] = useState<ReadonlyMap<string, string | true>>(new Map());
  const [option, setOption] = useState(false);
  const entry = async (row: R) => [row, action.disabledReason(row) ?? (await action.prepare(row, option).catch(errorMessage))] as const;
  const loaded = useLoaded(async () => ({ option, entries: new Map(await mapLimited(rows, entry)) }), [option]);
  /** The prepared action of each row, or the reason why there is none. */
  const prepared = loaded?.option === option ? loaded.entries : undefined;
  const hasRun = results.size > 0;
  const run = async ({ signal }: Attempt) => {
    if (!prepared || hasRun) return;
    await mapLimited([...prepared], async ([row, one]) => {
      signal.throwIfAborted();
      const result = typeof one === "string" ? one : await one.task().then(() => true as const, errorMessage);
      setResults((known) => new Map(known).set(nameOf(row), result));
    });
  };
  const ready = [...(prepared?.values() ?? [])].filter((item) => typeof item !== "string");
  if (!rows.length) return null;
  return (
    <DialogButton
      label={action.label}
      kind={action.danger ? "danger" : undefined}
      requires={rows.map(action.requires)}
      title={t.labelled(action.label, t.selectedCount(rows.length))}
      confirm={hasRun ? t.close : action.label}
      danger={Boolean(action.danger) && !hasRun}
      typed={action.danger && !hasRun ? action.label.toLowerCase() : undefined}
      staysOpen={!hasRun}
      isSilent
      disabledReason={prepared ? undefined : t.loading}
      snippets={prepared && mergeSnippets(ready.map(({ snippets }) => snippets))}
      // The server judges the rows together, because they may be the last members of a load balancer.
      requests={hasRun ? [] : rows.map(action.requires)}
      warnings={[...new Set(ready.flatMap(({ warnings = [] }) => warnings))]}
      task={run}
    >
      <p>{action.description}</p>
      {action.option && !hasRun && <Checkbox label={action.option} checked={option} onValue={setOption} />}
      <ul class="plain results" aria-live="polite">
        {rows.map((row) => {
          const result = results.get(nameOf(row));
          const one = prepared?.get(row);
          return (
            <li key={nameOf(row)} class="row">
              <b>{nameOf(row)}</b>
              <small>{typeof one === "string" ? !result && one : one?.sideEffects}</small>
              {result && <Badge tone={result === true ? "good" : "bad"}>{result === true ? t.accepted : t.rejected}</Badge>}
              {typeof result === "string" && <small>{result}</small>}
            </li>
          );
        })}
      </ul>
    </DialogButton>
  );
});
