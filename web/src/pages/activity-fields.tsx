// Lists the values that an audited request has changed.

import { QUOTA_ITEMS } from "rempart-api";
import { quotaLabel } from "../api/quota";
import type { FieldChange } from "../api/resource";
import { language } from "../locales";
import { t } from "../locales/activity";
import { fields as LABELS } from "../messages/fields";

/** Returns the label of a field in the forms, or else its path in the API. */
function labelOf(field: string): string {
  const path = field.replace(/^spec\.|\[\]$/g, "");
  const item = QUOTA_ITEMS.find(({ name }) => [`quota.${name}`, `extendedQuota.${name}`].includes(path));
  if (item) return `${t.quotaOf} ${quotaLabel(item.name)}`;
  return Object.hasOwn(LABELS[language] ?? {}, path) ? LABELS[language]![path]! : path;
}

function Values({ field, from, to, hidden }: FieldChange) {
  if (hidden) return <>{t.valuesNotRecorded}</>;
  const code = (value: string | undefined) => <code>{value === "true" ? t.truth.yes : value === "false" ? t.truth.no : value}</code>;
  const isElement = field.endsWith("[]");
  if (from === undefined) return <>{isElement ? t.valueAdded : t.valueSet} {code(to)}</>;
  if (to === undefined) return <>{isElement ? t.valueRemoved : t.valueCleared} {code(from)}</>;
  return <>{t.valueFrom} {code(from)} {t.valueTo} {code(to)}</>;
}

export const ChangedFields = ({ fields }: { fields: readonly FieldChange[] | undefined }) =>
  fields?.length ? (
    <ul class="plain changed-fields">
      {fields.map((change, position) => (
        <li key={position}>
          {change.field === "..." ? t.furtherChanges : <>{t.labelled(labelOf(change.field), "")}<Values {...change} /></>}
        </li>
      ))}
    </ul>
  ) : null;
