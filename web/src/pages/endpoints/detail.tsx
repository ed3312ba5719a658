// The page of a model endpoint: state, chat, client settings and API keys.

import { metadataOf, nameOf, resolve } from "../../api/path";
import type { Model, ModelEndpoint } from "../../api/resource";
import { Link } from "../../components/button";
import { DeleteAction, DetailFrame, detailPage, type DetailProps } from "../../components/detail-frame";
import { Fact } from "../../components/fact";
import { ago, dateTime, number } from "../../components/format";
import { CopyRow } from "../../components/values";
import { t } from "../../locales/endpoints";
import { ApiMessage } from "../../messages";
import { Access } from "./access";
import { CertificateOrder, awaitsCertificate } from "./certificate-order";
import { Chat } from "./chat";
import { describeModel, useModels } from "./choices";
import { ClientSettings } from "./clients";
import { instanceOf } from "./gateway";
import { ApiKeys, NewKeys, useKeyring } from "./keys";
import { LIMITS, Settings } from "./settings";

export const EndpointDetail = detailPage("model-endpoint", Content, (name) => t.endpointNotFound(name));

function Content({ view }: DetailProps<ModelEndpoint>) {
  const keyring = useKeyring(view.metadata.ref, view);
  const models = useModels();
  const actions = [<Settings view={view} />, <DeleteAction view={view} hint={t.deleteEndpointHint} />];
  return (
    <DetailFrame view={view} actions={actions} explanation={awaitsCertificate(view) && <CertificateOrder view={view} />}>
      {view.status.state === "active" && view.status.rollbackReason && (
        <div class="notice bad" role="status">
          <p>{t.rolledBack}</p>
          <p>
            <ApiMessage>{view.status.rollbackReason}</ApiMessage>
          </p>
        </div>
      )}
      <NewKeys keyring={keyring} />
      <Facts view={view} models={models} />
      {view.status.task !== "embeddings" && <Chat view={view} keyring={keyring} />}
      <ClientSettings view={view} />
      <ApiKeys view={view} keyring={keyring} />
    </DetailFrame>
  );
}

function Facts({ view, models }: { view: ModelEndpoint; models: readonly Model[] | undefined }) {
  const { metadata, spec, status } = view;
  const scope = { tenant: metadata.tenant ?? "", workspace: metadata.workspace };
  const modelName = nameOf(spec.modelRef.resource);
  const model = models?.find((item) => item.metadata.name === modelName);
  const instance = instanceOf(view);
  const instanceUrl = `/t/${scope.tenant}/w/${scope.workspace}/instances/${instance?.name}`;
  return (
    <dl class="facts">
      <Fact term={t.baseUrl}>{status.url && <CopyRow text={status.url} />}</Fact>
      <Fact term={t.model}>
        {modelName}
        <br />
        {model && <small>{describeModel(model)}</small>}
      </Fact>
      <Fact term={t.access}>
        {spec.publicIp ? t.publicAccess : t.internalAccess} <Access view={view} />
      </Fact>
      <Fact term={t.publicIp}>{status.publicAddress && <code>{status.publicAddress}</code>}</Fact>
      <Fact term={t.automaticCertificate}>{spec.domains?.map((domain) => <code key={domain}>{domain}</code>)}</Fact>
      <Fact term={t.certificateExpiry}>{status.certificateExpiresAt && dateTime(status.certificateExpiresAt)}</Fact>
      <Fact term={t.network}>{metadataOf(resolve(spec.subnetRef, scope) ?? "").network}</Fact>
      <Fact term={t.privateIp}>{status.address && <code>{status.address}</code>}</Fact>
      <Fact term={t.instanceSize}>{nameOf(spec.skuRef.resource).replace(/^seca\./, "")}</Fact>
      <Fact term={t.instance}>
        {instance && (
          <>
            <a href={instanceUrl}>{instance.name}</a>
            <br />
            <small>
              <Link href={`${instanceUrl}/terminal`} requires={instance.consolePermission}>
                {t.serialConsole}
              </Link>
            </small>
          </>
        )}
      </Fact>
      {LIMITS.map(({ field }) => (
        <Fact key={field} term={t.limits[field]}>
          {spec[field] && number(spec[field])}
        </Fact>
      ))}
      <Fact term={t.created}>{ago(metadata.createdAt)}</Fact>
    </dl>
  );
}
