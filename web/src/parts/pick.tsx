// Choosing one of a collection of any length: the server says which names have in them what is typed.

import { useEffect, useId, useState } from "preact/hooks";
import { get } from "../api/call";
import { apiPath } from "../api/path";
import type { Page, Resource } from "../api/resource";
import { Text } from "./field";

interface Props<R> {
  collection: string;
  label: string;
  hint?: string | undefined;
  placeholder?: string;
  required?: boolean;
  value: string;
  onValue: (name: string) => void;
  /** Which of them are offered; any other may be typed. */
  fits?: (view: R) => boolean;
  /** Said where none is offered. */
  none?: string;
}

/** As many as one reads. */
const SHOWN = 30;
/** Looked through where only some are offered. */
const SIFTED = 500;

export function Pick<R extends Resource<unknown, unknown>>({ collection, fits, none, value, hint, ...field }: Props<R>) {
  const [names, setNames] = useState<string[]>();
  const list = useId();
  useEffect(() => {
    const ending = new AbortController();
    const query = new URLSearchParams({ limit: String(fits ? SIFTED : SHOWN), ...(value && { name: value.toLowerCase() }) });
    // Who types on asks for something else.
    const timer = setTimeout(
      () =>
        void get<Page<R>>(`${apiPath(collection)}?${query}`, ending.signal).then(
          ({ items, metadata }) => {
            const fitting = items.filter((view) => !fits || fits(view)).slice(0, SHOWN);
            // Nothing is known of those that were not sent.
            setNames(!fitting.length && metadata.skipToken ? undefined : fitting.map((view) => view.metadata.name));
          },
          () => {},
        ),
      value ? 120 : 0,
    );
    return () => (clearTimeout(timer), ending.abort());
  }, [collection, value]);
  return (
    <>
      <Text
        {...field}
        hint={none && !value && names && !names.length ? none : hint}
        value={value}
        list={list}
        autocomplete="off"
        spellcheck={false}
      />
      <datalist id={list}>
        {names?.map((name) => (
          <option key={name} value={name} />
        ))}
      </datalist>
    </>
  );
}
