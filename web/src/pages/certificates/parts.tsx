// The values that the pages for certificates and for load balancers share.

import { managerOf } from "../../api/managed";
import { nameOf, type Scope } from "../../api/path";
import type { Certificate } from "../../api/resource";
import { pageUrl } from "../../components/page-link";
import { Badge, State, isSettled } from "../../components/state";
import { t } from "../../locales/balancers";

export const certificateUrl = ({ tenant, workspace }: Scope, name: string) => `/t/${tenant}/w/${workspace}/certificates/${name}`;

export const describeType = ({ spec }: Certificate) => (spec.domains ? t.automatic : t.uploaded);

/** Shows whether a certificate can be served. The resource itself is active even before it is issued, and after it has expired. */
export function CertificateState({ view }: { view: Certificate }) {
  const { state, expiresAt, conditions } = view.status;
  if (state !== "active" || view.metadata.deletedAt) return <State view={view} />;
  if (!expiresAt) return <Badge tone="busy">{t.certificateStates.missing}</Badge>;
  if (Date.parse(expiresAt) < Date.now()) return <Badge tone="bad">{t.certificateStates.expired}</Badge>;
  const reason = conditions?.[0]?.reason;
  if (reason === "CertificateInvalid") return <Badge tone="bad">{t.certificateStates.invalid}</Badge>;
  if (reason === "CertificateChainIncomplete") return <Badge tone="busy">{t.certificateStates.incomplete}</Badge>;
  return <Badge tone={isSettled(view) ? "good" : "busy"}>{t.certificateStates.valid}</Badge>;
}

/** Links to the load balancers that use a certificate, or to the model endpoint that manages it. */
export function UsedBy({ view: { metadata, status } }: { view: Certificate }) {
  const manager = managerOf({ status });
  if (manager) return <a href={pageUrl(manager)}>{t.namedEndpoint(nameOf(manager))}</a>;
  const links = status.usedBy?.map((name) => (
    <div key={name}>
      <a href={`/t/${metadata.tenant}/w/${metadata.workspace}/load-balancers/${name}`}>{name}</a>
    </div>
  ));
  return <div>{links?.length ? links : "–"}</div>;
}
