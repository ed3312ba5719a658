// A generic list for every resource kind in a workspace, tenant or region, including kinds without a dedicated page.

import { useState } from "preact/hooks";
import { KINDS, type Kind } from "rempart-api";
import { listFirstOrEmpty } from "../api/call";
import { createPermission } from "../api/dry-run";
import { collection } from "../api/path";
import { useLoaded } from "../api/poll";
import type { Resource, Status } from "../api/resource";
import { createdColumn, nameColumn } from "../components/columns";
import { DialogButton } from "../components/dialog";
import { Select, NameField } from "../components/field";
import { Listing, type Column } from "../components/listing";
import { dialog } from "../components/opening";
import { navigate, setQuery, useUrl, type Params } from "../components/router";
import { State } from "../components/state";
import { t } from "../locales";
import { LABELLED_KINDS, kindTitle } from "../locales/kinds";

type Any = Resource<unknown, Status>;
type Option = readonly [collection: string, label: string];

const columns: () => Column<Any>[] = () => [
  nameColumn(),
  { title: t.state, cell: (view) => (view.status ? <State view={view} /> : "–") },
  createdColumn(),
];

const isSku = (kind: Kind) => KINDS[kind].collection === "skus";

/** Returns the option for a kind below the path `parent`, which is empty or ends with a slash. */
const option = (kind: Kind, parent: string, title = kindTitle(kind)): Option => [
  `${KINDS[kind].provider}/${parent}${KINDS[kind].collection}`,
  title,
];

const kindsIn = (scope: (typeof KINDS)[Kind]["scope"]) =>
  LABELLED_KINDS.filter((kind) => KINDS[kind].scope === scope && !isSku(kind));

const ofRegion = (): Option[] => [
  ...kindsIn("global").map((kind) => option(kind, "")),
  ...LABELLED_KINDS.filter(isSku).map((kind) => option(kind, "tenants/public/")),
  option("image", "tenants/public/", t.sharedImages),
];

function useKinds({ tenant, workspace }: Params): Option[] {
  const list = () => (tenant ? listFirstOrEmpty(collection("networks", { tenant, workspace })) : undefined);
  const networks = useLoaded(list, [tenant, workspace])?.map((item) => item.metadata.name) ?? [];
  if (!tenant) return ofRegion();
  const inside = `tenants/${tenant}/workspaces/${workspace}/`;
  return [
    ...kindsIn("workspace").map((kind) => option(kind, inside)),
    ...networks.flatMap((name) =>
      kindsIn("network").map((kind) => option(kind, `${inside}networks/${name}/`, `${kindTitle(kind)} · ${name}`)),
    ),
    ...kindsIn("tenant").map((kind) => option(kind, `tenants/${tenant}/`)),
  ];
}

export function Resources({ params }: { params: Params }) {
  const kinds = useKinds(params);
  const requested = useUrl().searchParams.get("of");
  const [chosen, title] = kinds.find(([item]) => item === requested) ?? kinds[0]!;
  return (
    <>
      <h1>{t.nav.resources}</h1>
      <div class="row tools">
        <Select
          label={t.kind}
          value={chosen}
          onValue={(of) => setQuery({ of, search: undefined, after: undefined })}
          options={kinds}
        />
      </div>
      <Listing<Any> key={chosen} collection={chosen} caption={title} columns={columns()} empty={t.noResources}>
        <CreateFromYaml inside={chosen} kind={title} />
      </Listing>
    </>
  );
}

export const CreateFromYaml = dialog(({ inside, kind }: { inside: string; kind: string }) => {
  const [name, setName] = useState("");
  return (
    <DialogButton
      label={t.createFromYaml}
      kind="main"
      title={t.labelled(t.createFromYaml, kind)}
      confirm={t.openEditor}
      requires={createPermission(inside)}
      task={async () => navigate(`/document?new=&ref=${encodeURIComponent(`${inside}/${name}`)}`)}
    >
      <NameField value={name} onValue={setName} hint={t.createFromYamlHint} />
    </DialogButton>
  );
});
