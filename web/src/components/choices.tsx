// Form fields that offer the names in a collection.

import { listFirstOrEmpty } from "../api/call";
import { useLoaded } from "../api/poll";
import type { Resource } from "../api/resource";
import { Checkbox, Select } from "./field";

type ResourceFilter = (view: Resource) => boolean;

/** Returns the names on the first page of a collection, without those that are being deleted or are not offered. */
export function useNames(collection: string, isOffered: ResourceFilter = () => true): string[] {
  const loaded = useLoaded(async () => ({ collection, items: await listFirstOrEmpty(collection) }), [collection]);
  if (loaded?.collection !== collection) return [];
  return loaded.items.flatMap((view) => (view.metadata.deletedAt || !isOffered(view) ? [] : view.metadata.name));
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
export function NameChoices({ label, collection, value, onValue, isOffered }: Props<string[]> & { isOffered?: ResourceFilter }) {
  // The YAML view can set names that are not in the collection.
  const names = [...new Set([...useNames(collection, isOffered), ...value])];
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
