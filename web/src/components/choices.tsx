// Form fields that offer the names in a collection.

import { listFirstOrEmpty } from "../api/call";
import { collection, type Scope } from "../api/path";
import { useLoaded } from "../api/poll";
import type { Resource } from "../api/resource";
import { t } from "../locales";
import { Checkbox, Select, type Binding } from "./field";

type ResourceFilter = (view: Resource) => boolean;

/** Returns the names on the first page of a collection, without those that are being deleted or are not offered. */
export function useNames(collection: string, isOffered: ResourceFilter = () => true): string[] {
  const loaded = useLoaded(async () => ({ collection, items: await listFirstOrEmpty(collection) }), [collection]);
  if (loaded?.collection !== collection) return [];
  return loaded.items.flatMap((view) => (view.metadata.deletedAt || !isOffered(view) ? [] : view.metadata.name));
}

interface Props<Value> extends Binding<Value> {
  label: string;
  collection: string;
}

/** Selects one name. `empty` is the label of the option that selects none. */
export function NameSelect({ collection, ...field }: Props<string> & { empty?: string; hint?: string | undefined }) {
  return <Select {...field} options={useNames(collection)} />;
}

type ScopedProps = Binding & { scope: Scope; empty: string; hint?: string };

export const NetworkSelect = ({ scope, ...field }: ScopedProps) => (
  <NameSelect {...field} label={t.network} collection={collection("networks", scope)} />
);

export const GroupSelect = ({ scope, ...field }: ScopedProps) => (
  <NameSelect {...field} label={t.securityGroup} collection={collection("security-groups", scope)} />
);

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
