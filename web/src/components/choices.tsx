// Form fields that offer the names in a collection.

import { useEffect, useState } from "preact/hooks";
import { listFirstOrEmpty } from "../api/call";
import { Checkbox, Select } from "./field";

/** Returns the names on the first page of a collection, without those that are being deleted. */
export function useNames(collection: string): string[] {
  const [{ of, names }, setNames] = useState<{ of?: string; names: string[] }>({ names: [] });
  useEffect(() => {
    let stale = false;
    void listFirstOrEmpty(collection).then(
      (all) =>
        stale || setNames({ of: collection, names: all.flatMap(({ metadata }) => (metadata.deletedAt ? [] : metadata.name)) }),
      () => {},
    );
    return () => void (stale = true);
  }, [collection]);
  return of === collection ? names : [];
}

interface Props<Value> {
  label: string;
  collection: string;
  value: Value;
  onValue: (value: Value) => void;
}

/** Selects one name. `empty` is the label of the option that selects none. */
export function NameSelect({ collection, empty, ...field }: Props<string> & { empty: string; hint?: string | undefined }) {
  return <Select {...field} options={[["", empty], ...useNames(collection).map((name) => [name, name] as const)]} />;
}

/** Selects any number of names. It is hidden if there are none. */
export function NameChoices({ label, collection, value, onValue }: Props<string[]>) {
  // The YAML view can set names that are not in the collection.
  const names = [...new Set([...useNames(collection), ...value])];
  if (!names.length) return null;
  return (
    <fieldset class="choices">
      <legend>{label}</legend>
      {names.map((name) => (
        <Checkbox
          key={name}
          label={name}
          checked={value.includes(name)}
          onValue={(checked) => onValue(checked ? [...value, name] : value.filter((other) => other !== name))}
        />
      ))}
    </fieldset>
  );
}
