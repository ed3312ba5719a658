// The catalogue's column that shows the default SKU, and lets operators choose another.

import { bodyOf } from "../../api/change";
import type { AnySku } from "../../api/resource";
import { ChangeButton } from "../../components/action-buttons";
import type { Column } from "../../components/listing";
import { Badge } from "../../components/state";
import { t } from "../../locales/region";

const marked = (sku: AnySku) => bodyOf({ ...sku, extensions: { ...sku.extensions, "rempart.catalogue/default": "true" } });

export const defaultColumn = (): Column<AnySku> => ({
  title: t.defaultSku,
  cell: (view) => (view.status?.default ? <Badge tone="good">{t.defaultSku}</Badge> : <SetDefault view={view} />),
});

function SetDefault({ view }: { view: AnySku }) {
  return (
    <ChangeButton
      view={view}
      label={t.setDefault}
      kind="quiet"
      title={t.setDefaultTitle(view.metadata.name)}
      edit={marked}
      terraform=""
    >
      <p>{t.setDefaultHint}</p>
    </ChangeButton>
  );
}
