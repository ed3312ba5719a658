// The certificates of a workspace.

import type { Certificate } from "../../api/resource";
import { pageColumn } from "../../components/columns";
import { ago } from "../../components/format";
import { ListFrame } from "../../components/list-frame";
import type { Column } from "../../components/listing";
import type { Params } from "../../components/router";
import { t } from "../../locales/balancers";
import { CertificateState, UsedBy, describeType } from "./parts";
import { RequestCertificate } from "./request";
import { UploadCertificate } from "./upload";

const MAX_SHOWN_DOMAINS = 3;

function summariseDomains({ spec, status }: Certificate): string {
  const domains = spec.domains ?? status.validFor ?? [];
  const hidden = domains.length - MAX_SHOWN_DOMAINS;
  return domains.slice(0, MAX_SHOWN_DOMAINS).join(", ") + (hidden > 0 ? ` (+${hidden})` : "");
}

export function Certificates({ params: { tenant = "", workspace } }: { params: Params }) {
  const scope = { tenant, workspace };
  const columns: Column<Certificate>[] = [
    pageColumn(),
    { title: t.state, cell: (view) => <CertificateState view={view} /> },
    { title: t.kind, cell: describeType, wide: true },
    { title: t.domains, cell: summariseDomains },
    { title: t.expiry, cell: ({ status }) => ago(status.expiresAt) || "–" },
    { title: t.usedBy, cell: (view) => <UsedBy view={view} />, wide: true },
  ];
  return (
    <ListFrame kind="certificate" scope={scope} intro={t.certificatesIntro} columns={columns} empty={t.noCertificates}>
      <UploadCertificate scope={scope} />
      <RequestCertificate scope={scope} />
    </ListFrame>
  );
}
