// The latest backups of an instance and of its volumes.

import { apiPath, collection, nameOf } from "../../api/path";
import { usePolled } from "../../api/poll";
import type { Backup, Instance, Page } from "../../api/resource";
import { stateColumn } from "../../components/columns";
import { gigabytes } from "../../components/format";
import { ResourceTable } from "../../components/listing";
import { RelativeTime } from "../../components/values";
import { kindTitle } from "../../locales/kinds";
import { t } from "../../locales/tenant";
import { TakeBackup } from "../backups";
import { uploadBlocker, volumesOf } from "./actions";

const SHOWN = 5;

export function InstanceBackups({ view }: { view: Instance }) {
  const { tenant = "", workspace = "", name } = view.metadata;
  const scope = { tenant, workspace };
  const { now: page } = usePolled<Page<Backup>>(`${apiPath(collection("backups", scope))}?limit=200`, 60_000);
  const volumes = volumesOf(view).map(nameOf);
  const isOwn = ({ spec }: Backup) =>
    spec.instanceRef ? nameOf(spec.instanceRef.resource) === name : volumes.includes(nameOf(spec.blockStorageRef?.resource ?? ""));
  const createdAt = ({ metadata }: Backup) => Date.parse(metadata.createdAt ?? "");
  // Earlier backups belong to a deleted instance of the same name, or to the earlier life of a volume.
  const own = (page?.items ?? [])
    .filter((backup) => isOwn(backup) && createdAt(backup) >= Date.parse(view.metadata.createdAt ?? ""))
    .sort((a, b) => createdAt(b) - createdAt(a));
  const all = `/t/${tenant}/w/${workspace}/backups`;
  return (
    <section>
      <div class="row">
        <h2>{kindTitle("backup")}</h2>
        <span class="end row">
          <a href={all}>{t.allBackups}</a>
          <TakeBackup scope={scope} of={view} blocked={uploadBlocker(view)} />
        </span>
      </div>
      {page?.metadata.skipToken && <p class="note">{t.moreBackups}</p>}
      {own.length > 0 ? (
        <ResourceTable<Backup>
          caption={kindTitle("backup")}
          rows={own.slice(0, SHOWN)}
          columns={[
            { title: t.name, cell: ({ metadata }) => <a href={`${all}?search=${metadata.name}`}>{metadata.name}</a> },
            stateColumn(),
            { title: t.date, cell: ({ status }) => <RelativeTime at={status?.takenAt} /> },
            { title: t.verified, cell: ({ status }) => <RelativeTime at={status?.verifiedAt} />, wide: true },
            { title: t.size, cell: ({ status }) => gigabytes(status?.sizeGB ?? 0), number: true, wide: true },
          ]}
        />
      ) : (
        page && !page.metadata.skipToken && <div class="empty">{t.noInstanceBackups}</div>
      )}
    </section>
  );
}
