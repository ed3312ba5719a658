// A field that selects a resource from a collection of any length, with suggestions from a server-side name search.

import { useEffect, useId, useState } from "preact/hooks";
import { get } from "../api/call";
import { apiPath } from "../api/path";
import type { Page, Resource } from "../api/resource";
import { LiteralField, type Binding } from "./field";

interface Props<R> extends Binding {
  collection: string;
  label: string;
  hint?: string | undefined;
  placeholder?: string;
  required?: boolean;
  /** Filters the suggestions. The user can still type any other name. */
  filter?: (view: R) => boolean;
  /** The hint shown when there are no suggestions. */
  none?: string;
}

/** The maximum number of suggestions. */
const MAX_SUGGESTIONS = 30;
/** The number of resources fetched when suggestions are filtered. */
const MAX_FETCHED = 500;

export function ResourcePicker<R extends Resource<unknown, unknown>>({
  collection,
  filter,
  none,
  value,
  hint,
  ...field
}: Props<R>) {
  const [names, setNames] = useState<string[]>();
  const list = useId();
  useEffect(() => {
    const controller = new AbortController();
    const query = new URLSearchParams({
      limit: String(filter ? MAX_FETCHED : MAX_SUGGESTIONS),
      ...(value && { name: value.toLowerCase() }),
    });
    // Debounce while the user is typing.
    const timer = setTimeout(
      () =>
        void get<Page<R>>(`${apiPath(collection)}?${query}`, controller.signal).then(
          ({ items, metadata }) => {
            const fitting = items.filter((view) => !filter || filter(view)).slice(0, MAX_SUGGESTIONS);
            // If more pages exist, an empty result does not prove that nothing matches.
            setNames(!fitting.length && metadata.skipToken ? undefined : fitting.map((view) => view.metadata.name));
          },
          () => {},
        ),
      value ? 120 : 0,
    );
    return () => (clearTimeout(timer), controller.abort());
  }, [collection, value]);
  return (
    <>
      <LiteralField {...field} hint={none && !value && names && !names.length ? none : hint} value={value} list={list} />
      <datalist id={list}>
        {names?.map((name) => (
          <option key={name} value={name} />
        ))}
      </datalist>
    </>
  );
}
