// Lists the tenant's images and the shared ones.

import { collection } from "../../api/path";
import type { Image } from "../../api/resource";
import { nameColumn, stateColumn } from "../../components/columns";
import { ago, mebibytes } from "../../components/format";
import { Listing, type Column } from "../../components/listing";
import { DeleteButton } from "../../components/resource";
import type { Params } from "../../components/router";
import { t } from "../../locales/images";
import { kindTitle } from "../../locales/kinds";
import { isIso, osOf } from "./card";
import { Pull, Refresh } from "./pull";
import { Upload } from "./upload";

const columns = (): Column<Image>[] => [
  nameColumn(),
  stateColumn(),
  { title: t.imageType, cell: (view) => t.imageTypes[isIso(view) ? "iso" : "disk"] },
  { title: t.system, cell: (view) => [osOf(view), view.spec.cpuArchitecture].filter(Boolean).join(" · "), wide: true },
  { title: t.size, cell: ({ status }) => (status.state === "active" ? mebibytes(status.sizeMB) : ""), number: true },
  { title: t.updated, cell: ({ metadata, status }) => ago(status.download ? status.download.updatedAt : metadata.createdAt), wide: true },
  { title: t.refresh, cell: ({ spec }) => spec.source && t.intervals[spec.source.refresh ?? "never"], wide: true },
];

const ACTIONS: Column<Image> = {
  title: "",
  cell: (view) => (
    <>
      {view.spec.source && view.status.download?.state !== "running" && <Refresh view={view} />}{" "}
      <DeleteButton view={view} hint={t.deleteImageHint} />
    </>
  ),
};

/** The images of a tenant, with the actions of their owner. */
export function OwnImages({ tenant, caption }: { tenant: string; caption: string }) {
  return (
    <Listing<Image>
      collection={collection("images", { tenant })}
      caption={caption}
      columns={[...columns(), ACTIONS]}
      empty={t.noOwnImages}
    >
      <Upload tenant={tenant} />
      <Pull tenant={tenant} />
    </Listing>
  );
}

export function Images({ params }: { params: Params }) {
  return (
    <>
      <h1>{kindTitle("image")}</h1>
      <h2>{t.customImages}</h2>
      <OwnImages tenant={params.tenant ?? ""} caption={t.customImages} />
      <h2>{t.sharedImages}</h2>
      <Listing<Image>
        collection={collection("images", { tenant: "public" })}
        caption={t.sharedImages}
        columns={columns()}
        short
        empty={t.noSharedImages}
      />
    </>
  );
}
