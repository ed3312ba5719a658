// The model endpoints of a workspace, and the form for a new one.

import { useState } from "preact/hooks";
import { createPermission } from "../../api/dry-run";
import { collection, metadataOf, nameOf, type Scope } from "../../api/path";
import type { ApiKey, ModelEndpoint, Plan } from "../../api/resource";
import { workflowRequest } from "../../api/workflow";
import { NetworkSelect } from "../../components/choices";
import { createdColumn, pageColumn, stateColumn } from "../../components/columns";
import { cliIn, flag } from "../../components/commands";
import { NameField, useForm } from "../../components/field";
import { useSession } from "../../components/frame";
import { ListFrame } from "../../components/list-frame";
import type { Column } from "../../components/listing";
import { dialog } from "../../components/opening";
import { pageUrl } from "../../components/page-link";
import { navigate, type Params } from "../../components/router";
import { WorkflowButton } from "../../components/workflow";
import { t } from "../../locales/endpoints";
import { ModelSelect, SkuSelect, useModels } from "./choices";
import { exampleRecord, generateSecret, recordOf, rememberKey } from "./secrets";

/** The name of an endpoint's first key, as in the CLI. */
const FIRST_KEY = "default";

const columns = (): Column<ModelEndpoint>[] => [
  pageColumn(),
  stateColumn(),
  { title: t.model, cell: ({ spec }) => nameOf(spec.modelRef.resource) },
  { title: t.baseUrl, cell: ({ status }) => <code>{status.url}</code>, wide: true },
  { title: t.access, cell: ({ spec }) => (spec.publicIp ? t.publicAccess : t.internalAccess), wide: true },
  createdColumn(),
];

export function Endpoints({ params: { tenant = "", workspace } }: { params: Params }) {
  const scope = { tenant, workspace };
  const models = useModels();
  return (
    <ListFrame<ModelEndpoint>
      kind="model-endpoint"
      scope={scope}
      intro={t.endpointsIntro}
      columns={columns()}
      empty={<NextStep hasModels={models?.length !== 0} />}
    >
      <CreateEndpoint scope={scope} hasModels={models?.length !== 0} />
    </ListFrame>
  );
}

function NextStep({ hasModels }: { hasModels: boolean }) {
  const { operator } = useSession();
  return (
    <>
      <p>{hasModels ? t.noEndpoints : operator ? t.emptyCatalogueForOperator : t.emptyCatalogue}</p>
      {!hasModels && operator && (
        <p>
          <code>rempart model suggest</code>
        </p>
      )}
      <a href="/manual/using/models.html">{t.endpointsGuide}</a>
    </>
  );
}

const CreateEndpoint = dialog(({ scope, hasModels }: { scope: Scope; hasModels: boolean }) => {
  const models = useModels();
  const { form, bind } = useForm({ name: "", sku: "", network: "" });
  const { name, sku, network } = form;
  const [chosenModel, setModel] = useState("");
  const [secret] = useState(generateSecret);
  const model = chosenModel || (models?.[0]?.metadata.name ?? "");
  const endpoints = collection("model-endpoints", scope);
  const ref = `${endpoints}/${encodeURIComponent(name)}`;
  const request = (apiKey: ApiKey) =>
    workflowRequest(ref, "serve", { model, ...(sku && { sku }), ...(network && { network }), apiKey, createWorkspace: true });
  const equivalents = (plan: Plan | undefined) => {
    const isNewWorkspace = plan?.changes.some(({ ref, action }) => action === "create" && metadataOf(ref).kind === "workspace");
    const flags = [
      flag("--model", model),
      flag("--sku", sku),
      flag("--network", network),
      isNewWorkspace && "--create-workspace",
    ];
    return { rempart: cliIn(scope, "model", "serve", name, ...flags) };
  };
  return (
    <WorkflowButton
      label={t.createEndpoint}
      kind="main"
      confirm={t.create}
      blocked={!hasModels && t.emptyCatalogue}
      requires={createPermission(endpoints)}
      disabledReason={name ? undefined : t.enterName}
      request={name && model ? request(recordOf(FIRST_KEY, secret)) : undefined}
      shownRequest={request(exampleRecord(FIRST_KEY))}
      equivalents={equivalents}
      onDone={() => (rememberKey(ref, FIRST_KEY, secret, true), navigate(pageUrl(ref)))}
    >
      <NameField maxLength={64} {...bind("name")} placeholder="chat" hint={t.endpointNameHint} />
      <ModelSelect models={models} value={model} onValue={setModel} />
      <SkuSelect tenant={scope.tenant} isOptional {...bind("sku")} />
      <NetworkSelect scope={scope} empty={t.defaultNetwork} {...bind("network")} hint={t.endpointNetworkHint} />
    </WorkflowButton>
  );
});
