// The table of a statement's groups, with the most expensive first.

import { useState } from "preact/hooks";
import type { CostGroup } from "../../api/resource";
import { money, number } from "../../components/format";
import { Table, type Column } from "../../components/listing";
import { t } from "../../locales/costs";

/** The number of rows that are shown until the user asks for all. */
const FIRST_ROWS = 50;
/** The API's limit on the groups of a statement. */
const MAX_GROUPS = 10_000;

/** Returns the title of an item. A later release may add items, which keep their name in the API. */
export const itemTitle = (item: string) => t.billedItems[item as keyof typeof t.billedItems] ?? item;

/** Returns the title of a value of `groupBy`. */
export function groupingTitle(grouping: string): string {
  if (grouping.startsWith("label:")) return t.label(grouping.slice("label:".length));
  return grouping === "item" ? t.item : grouping === "tenant" ? t.tenant : t.workspace;
}

function GroupName({ name, grouping }: { name: string; grouping: string }) {
  if (!name) return <i>{grouping === "workspace" ? t.withoutWorkspace : t.withoutLabel}</i>;
  return <>{grouping === "item" ? itemTitle(name) : name}</>;
}

interface Props {
  groups: readonly CostGroup[];
  grouping: string;
  hasForecast: boolean;
}

export function Breakdown({ groups, grouping, hasForecast }: Props) {
  const [showsAll, setShowsAll] = useState(false);
  const rows = [...groups].sort((a, b) => a.currency.localeCompare(b.currency) || Number(b.amount) - Number(a.amount));
  const amounts = (title: string, field: "amount" | "forecast"): Column<CostGroup> => ({
    title,
    number: true,
    cell: (group) => money(group[field], group.currency),
  });
  return (
    <>
      <div class="breakdown">
        <Table
          caption={t.breakdown}
          rows={showsAll ? rows : rows.slice(0, FIRST_ROWS)}
          keyOf={({ name, currency }) => `${currency} ${name}`}
          columns={[
            { title: groupingTitle(grouping), cell: ({ name }) => <GroupName name={name} grouping={grouping} /> },
            ...(hasForecast ? [amounts(t.costSoFar, "amount"), amounts(t.forecast, "forecast")] : [amounts(t.cost, "amount")]),
          ]}
        />
      </div>
      {rows.length > FIRST_ROWS && (
        <div class="row">
          <button type="button" class="tab" aria-pressed={showsAll} onClick={() => setShowsAll(!showsAll)}>
            {t.showAllRows(number(rows.length))}
          </button>
        </div>
      )}
      {rows.length >= MAX_GROUPS && <small>{t.tooManyGroups(number(MAX_GROUPS))}</small>}
    </>
  );
}
