// Resource lists of any length. The server filters and paginates them, and only visible rows are watched.

import { Fragment, type ComponentChildren } from "preact";
import { useEffect, useState } from "preact/hooks";
import { Problem, get } from "../api/call";
import { apiPath } from "../api/path";
import type { Page, Resource, Status } from "../api/resource";
import { useTick } from "../api/tick";
import { useWatch } from "../api/watch";
import { t } from "../locales";
import { errorMessage } from "./dialog";
import { ErrorNotice } from "./button";
import { setQuery, useUrl } from "./router";
import { Search } from "./search";
import { Explanation, isSettled } from "./state";

/** Rows per page, few enough to watch each row and its related resources individually. */
const ROWS = 30;

export interface Column<R> {
  title: string;
  /** Header content that replaces the title. */
  head?: ComponentChildren;
  cell: (view: R, related: ReadonlyMap<string, Resource>) => ComponentChildren;
  /** Whether the column is hidden on narrow screens. */
  wide?: boolean;
  number?: boolean;
}

interface TableProps<R> {
  columns: readonly Column<R>[];
  rows: readonly R[];
  keyOf: (row: R) => string;
  caption: string;
  /** The text that replaces a table without rows. With `false`, nothing does. */
  empty?: string | false;
  related?: ReadonlyMap<string, Resource>;
  /** Returns a remark that spans the table below a row, if that has one. */
  remark?: (row: R) => ComponentChildren;
}

const EMPTY: ReadonlyMap<string, Resource> = new Map();

export function Table<R>({ columns, rows, keyOf, caption, empty, related = EMPTY, remark }: TableProps<R>) {
  if (!rows.length && empty !== undefined) return empty ? <div class="empty">{empty}</div> : null;
  const kind = (column: Column<R>, content?: ComponentChildren) => {
    const { title, wide, number } = column;
    // Narrow screens have no columns to keep aligned, so they also leave out a cell without a value.
    const isHidden = wide || content === "–";
    return [isHidden && "wide", (number || (!title && column !== columns[0])) && "number"].filter(Boolean).join(" ") || undefined;
  };
  return (
    <div class="scroll" role="group" aria-label={caption} tabIndex={0}>
      <table>
        <caption class="visually-hidden">{caption}</caption>
        <thead>
          <tr>
            {columns.map((column) => (
              <th key={column.title} scope="col" class={kind(column)}>
                {column.head ?? (column.title || <span class="visually-hidden">{t.actions}</span>)}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => {
            const text = remark?.(row);
            return (
              <Fragment key={keyOf(row)}>
                <tr>
                  {columns.map((column) => {
                    const content = column.cell(row, related);
                    return (
                      <td key={column.title} class={kind(column, content)} data-title={column.title || undefined}>
                        {content}
                      </td>
                    );
                  })}
                </tr>
                {text && (
                  <tr class="remark">
                    <td colSpan={columns.length}>{text}</td>
                  </tr>
                )}
              </Fragment>
            );
          })}
        </tbody>
      </table>
    </div>
  );
}

/** A table whose rows are resources. */
export function ResourceTable<R extends Any>(props: Omit<TableProps<R>, "keyOf">) {
  return <Table {...props} keyOf={(view) => view.metadata.ref} />;
}

/** Returns whether a search is a label selector, such as `tier=web` or `!old`, rather than part of a name. */
const isSelector = (text: string) => /[=!<>,]/.test(text);

type Any = Resource<unknown, unknown>;

/** Returns the refs of other resources that a row displays. */
type RelatedRefs<R> = (view: R, known: ReadonlyMap<string, Resource>) => (string | undefined)[];

interface Listed<R> {
  items: ReadonlyMap<string, Resource>;
  rows: R[] | undefined;
  next: string | undefined;
  problem: string | undefined;
}

function useListed<R extends Any>(
  collection: string,
  search: string,
  after: string,
  related: RelatedRefs<R> | undefined,
): Listed<R> {
  const query = new URLSearchParams({ limit: String(ROWS) });
  if (search) query.set(isSelector(search) ? "labels" : "name", isSelector(search) ? search : search.toLowerCase());
  if (after) query.set("skipToken", after);
  const path = `${apiPath(collection)}?${query}`;
  const [page, setPage] = useState<Page<R> & { path: string; whole: boolean }>();
  const [problem, setProblem] = useState<string>();
  const tick = useTick();
  useEffect(() => {
    const controller = new AbortController();
    const show = (page: Page<R>) => {
      setPage({ ...page, path, whole: !page.metadata.skipToken && !search && !after });
      setProblem(undefined);
    };
    get<Page<R>>(path, controller.signal).then(show, (error: unknown) => {
      if (controller.signal.aborted) return;
      if (error instanceof Problem && error.status === 404) return show({ items: [], metadata: {} });
      // Drop the rows of a previous search, which would be mistaken for results of this one.
      setPage((before) => (before?.path === path ? before : undefined));
      setProblem(errorMessage(error));
    });
    return () => controller.abort();
  }, [path, tick]);
  const [others, setOthers] = useState<string[]>([]);
  const { items, refs } = useWatch(
    !page ? [] : [...(page.whole ? [collection] : page.items.map((view) => view.metadata.ref)), ...others],
  );
  const inside = (view: Any) => view.metadata.ref.startsWith(`${collection}/`);
  const newest = (view: Any) => (refs.has(view.metadata.ref) ? (items.get(view.metadata.ref) ?? []) : view);
  const watchesAll = page?.whole && refs.has(collection);
  const now = (watchesAll ? [...items.values()].filter(inside) : page?.items.flatMap(newest)) as R[] | undefined;
  const named = (view: R) => !search || isSelector(search) || view.metadata.name.includes(search.toLowerCase());
  const rows = now?.filter(named).sort((a, b) => (a.metadata.name < b.metadata.name ? -1 : 1));
  const wanted =
    related && rows
      ? [...new Set(rows.flatMap((view) => related(view, items)))].filter((ref) => ref !== undefined).slice(0, 2 * ROWS)
      : [];
  useEffect(() => setOthers(wanted), [wanted.join()]);
  return { items, rows, next: page?.metadata.skipToken, problem };
}

const explain = (view: Resource<unknown, Status>) => !isSettled(view) && <Explanation view={view} />;

interface Props<R> {
  collection: string;
  caption: string;
  columns: readonly Column<R>[];
  /** The content shown when the collection is empty. */
  empty: ComponentChildren;
  related?: RelatedRefs<R>;
  /** Renders the bulk actions for the selected rows. */
  actions?: (rows: R[]) => ComponentChildren;
  /** Replaces the explanation below a row whose resource is not ready. */
  remark?: (view: R) => ComponentChildren;
  /** Omits search and pagination, for a secondary list on a page. */
  short?: boolean;
  /** Content shown next to the search field. */
  children?: ComponentChildren;
}

export function Listing<R extends Any = Resource<unknown, Status>>({
  collection,
  caption,
  columns,
  empty,
  related,
  actions,
  remark = (view) => explain(view as Resource<unknown, Status>),
  short,
  children,
}: Props<R>) {
  const query = useUrl().searchParams;
  const search = (!short && query.get("search")) || "";
  const after = (!short && query.get("after")) || "";
  const { items, rows, next, problem } = useListed<R>(collection, search, after, related);
  const [chosen, choose] = useState<ReadonlySet<string>>(new Set());
  const toggle = (ref: string) =>
    choose((before) => {
      const next = new Set(before);
      if (!next.delete(ref)) next.add(ref);
      return next;
    });
  // Ignore selected rows that have been deleted or are on another page.
  const selected = (rows ?? []).filter((view) => chosen.has(view.metadata.ref));
  const tick: Column<R> = {
    title: "",
    head: (
      <input
        type="checkbox"
        aria-label={t.selectAll}
        checked={Boolean(rows?.length) && rows?.length === selected.length}
        onChange={(event) => choose(new Set(event.currentTarget.checked ? rows?.map((view) => view.metadata.ref) : []))}
      />
    ),
    cell: ({ metadata: { ref, name } }) => (
      <input type="checkbox" aria-label={t.selectRow(name)} checked={chosen.has(ref)} onChange={() => toggle(ref)} />
    ),
  };
  return (
    <>
      {!short && (
        <div class="row tools">
          <Search name="search" label={t.searchIn(caption)} hint={t.searchHint} page="after" />
          {children}
        </div>
      )}
      <ErrorNotice>{problem}</ErrorNotice>
      {actions?.(selected)}
      {!rows ? (
        !problem && <p class="waiting">{t.loading}</p>
      ) : rows.length ? (
        <ResourceTable
          columns={actions ? [tick, ...columns] : columns}
          rows={rows}
          caption={caption}
          related={items}
          remark={remark}
        />
      ) : (
        <div class="empty">{search || after ? t.noResults : typeof empty === "string" ? <p>{empty}</p> : empty}</div>
      )}
      {!short && (after || next) && (
        <nav class="row" aria-label={t.pagination}>
          {after && (
            <button type="button" onClick={() => setQuery({ after: undefined })}>
              {t.firstPage}
            </button>
          )}
          {next && (
            <button type="button" onClick={() => setQuery({ after: next })}>
              {t.nextPage}
            </button>
          )}
        </nav>
      )}
    </>
  );
}
