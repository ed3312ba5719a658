// The token counts of an endpoint's API keys. A count that is not known is shown as a dash, never as 0.

import { apiPath } from "../../api/path";
import { usePolled } from "../../api/poll";
import type { ApiKey, ModelEndpoint, TokenUsage } from "../../api/resource";
import { ago, number } from "../../components/format";
import type { Column } from "../../components/listing";
import { t } from "../../locales/endpoints";

/** Half of the interval at which an agent samples the counts. */
const POLL_MS = 10_000;
/** The age at which counts have missed several samples. */
const STALE_MS = 90_000;

/** Returns the columns for the table of API keys, and a remark if the counts are missing or stale. */
export function useTokenCounts({ metadata, status }: ModelEndpoint): { columns: Column<ApiKey>[]; remark: string | undefined } {
  const { tenant, workspace, name } = metadata;
  const path = apiPath(`rempart.metrics/v1/tenants/${tenant}/workspaces/${workspace}/model-endpoints/${name}/tokens`);
  const { now, error } = usePolled<TokenUsage>(path, POLL_MS);
  const items = now?.at && !error ? now.items : [];
  const column = (field: "promptTokens" | "completionTokens"): Column<ApiKey> => ({
    title: t[field],
    number: true,
    cell: (key) => {
      const counts = items.find((item) => item.name === key.name);
      return counts ? number(counts[field]) : "–";
    },
  });
  return {
    columns: status.task === "embeddings" ? [column("promptTokens")] : [column("promptTokens"), column("completionTokens")],
    remark: error ? t.countsUnreadable : now && describeAge(now),
  };
}

function describeAge({ at }: TokenUsage): string | undefined {
  if (!at) return t.noCounts;
  return Date.now() - Date.parse(at) > STALE_MS ? t.staleCounts(ago(at)) : undefined;
}
