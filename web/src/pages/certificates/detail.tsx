// The page of a certificate: its domains, its validity and the load balancers that use it.

import { managedReason } from "../../api/managed";
import type { Certificate } from "../../api/resource";
import { DetailFrame, detailPage, type DetailProps } from "../../components/detail-frame";
import { Fact } from "../../components/fact";
import { ago, dateTime, formatList } from "../../components/format";
import { listUrl } from "../../components/page-link";
import { DeleteButton } from "../../components/resource";
import { navigate } from "../../components/router";
import { t } from "../../locales/balancers";
import { CertificateState, UsedBy, describeType } from "./parts";
import { EditDomains, RetryOrder } from "./request";
import { UploadCertificate } from "./upload";

const domainLines = (domains: readonly string[] = []) =>
  domains.length > 0 && domains.map((domain) => <code key={domain}>{domain}</code>);

export const CertificateDetail = detailPage("certificate", Content, (name) => t.certificateNotFound(name));

function Content({ view, scope }: DetailProps<Certificate>) {
  const { metadata, spec, status } = view;
  const inUse = status.usedBy?.length ? t.certificateInUse(formatList(status.usedBy)) : undefined;
  const actions = (
    <>
      <RetryOrder view={view} />
      {spec.domains ? <EditDomains view={view} /> : <UploadCertificate scope={scope} view={view} />}
      <DeleteButton
        view={view}
        isProminent
        blocked={inUse}
        onDone={() => navigate(listUrl("certificate", scope))}
        hint={t.deleteCertificateHint}
      />
    </>
  );
  return (
    <DetailFrame view={view} state={<CertificateState view={view} />} actions={actions} readOnlyReason={managedReason(view)}>
      <dl class="facts">
        <Fact term={t.kind}>{describeType(view)}</Fact>
        <Fact term={t.domains}>{domainLines(spec.domains)}</Fact>
        <Fact term={t.validFor}>{domainLines(status.validFor)}</Fact>
        <Fact term={t.issuer}>{status.issuer}</Fact>
        <Fact term={t.expiry}>{status.expiresAt && dateTime(status.expiresAt)}</Fact>
        <Fact term={t.nextOrder}>{status.nextOrderAt && dateTime(status.nextOrderAt)}</Fact>
        <Fact term={t.usedBy}>
          <UsedBy view={view} />
        </Fact>
        <Fact term={t.created}>{ago(metadata.createdAt)}</Fact>
      </dl>
    </DetailFrame>
  );
}
