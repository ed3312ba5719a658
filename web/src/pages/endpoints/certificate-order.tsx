// The notice about an automatic certificate that is awaited, with the DNS records that its order needs.

import { writePermission } from "../../api/dry-run";
import type { ModelEndpoint } from "../../api/resource";
import { workflowRequest } from "../../api/workflow";
import { RequestButton } from "../../components/action-buttons";
import { cliIn, flag } from "../../components/commands";
import { t } from "../../locales/endpoints";
import { ApiMessage } from "../../messages";

/** Once an automatic certificate has expired, that reason replaces the one of its order. */
const ORDER_REASONS = ["OrderingCertificate", "CertificateOrderFailed", "CertificateExpired"];

export const awaitsCertificate = ({ metadata, spec, status }: ModelEndpoint) =>
  Boolean(spec.domains) && !metadata.deletedAt && ORDER_REASONS.includes(status.conditions?.[0]?.reason ?? "");

export function CertificateOrder({ view }: { view: ModelEndpoint }) {
  const { domains = [] } = view.spec;
  const { conditions, messageId, publicAddress, certificateExpiresAt } = view.status;
  const hasFailed = conditions?.[0]?.reason !== "OrderingCertificate";
  return (
    <div class={`notice certificate-order ${hasFailed ? "bad" : "busy"}`}>
      <p role="status">
        <ApiMessage id={messageId}>{conditions?.[0]?.message}</ApiMessage> {!certificateExpiresAt && t.unreachableUntilIssued}
        {conditions?.[0]?.reason === "CertificateExpired" && t.certificateExpired}
      </p>
      {publicAddress && (
        <>
          <p>{t.createDnsRecords(domains.length)}</p>
          <pre tabIndex={0}>
            <code>{domains.map((domain) => `${domain.replace(/\.$/, "")}. IN A ${publicAddress}`).join("\n")}</code>
          </pre>
        </>
      )}
      {hasFailed && <RetryOrder view={view} />}
    </div>
  );
}

/** Sends the same domains again, which ends the pause after a failed order. */
function RetryOrder({ view: { metadata, spec } }: { view: ModelEndpoint }) {
  const { domains = [] } = spec;
  const flags = domains.map((domain) => flag("--domain", domain));
  return (
    <RequestButton
      label={t.retryOrder}
      requires={writePermission(metadata.ref)}
      request={workflowRequest(metadata.ref, "serve", { domains })}
      rempart={cliIn(metadata, "model", "serve", metadata.name, ...flags)}
    >
      <p>{t.retryOrderHint}</p>
    </RequestButton>
  );
}
