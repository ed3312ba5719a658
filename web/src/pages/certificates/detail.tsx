// The page of a certificate: its domains, its validity and the load balancers that use it.

import { managedReason } from "../../api/managed";
import { collection } from "../../api/path";
import type { Certificate } from "../../api/resource";
import { useResource } from "../../api/watch";
import { AbsentResource } from "../../components/absent";
import { Fact } from "../../components/fact";
import { ago, dateTime, formatList } from "../../components/format";
import { DeleteButton, ResourceLink } from "../../components/resource";
import { navigate, type Params } from "../../components/router";
import { Explanation } from "../../components/state";
import { t } from "../../locales/balancers";
import { CertificateState, UsedBy, describeType } from "./parts";
import { EditDomains, RetryOrder } from "./request";
import { UploadCertificate } from "./upload";

const domainLines = (domains: readonly string[] = []) =>
  domains.length > 0 && domains.map((domain) => <code key={domain}>{domain}</code>);

export function CertificateDetail({ params: { tenant = "", workspace = "", name = "" } }: { params: Params }) {
  const scope = { tenant, workspace };
  const { view, gone, problem } = useResource<Certificate>(`${collection("certificates", scope)}/${name}`);
  const list = `/t/${tenant}/w/${workspace}/certificates`;
  if (!view) {
    return (
      <AbsentResource name={name} gone={gone} problem={problem}>
        <p>{t.certificateNotFound(name)}</p>
        <p>
          <a href={list}>{t.certificates}</a>
        </p>
      </AbsentResource>
    );
  }
  const { metadata, spec, status } = view;
  const managed = managedReason(view);
  return (
    <>
      <div class="row title">
        <h1>{name}</h1>
        <CertificateState view={view} />
        {!managed && (
          <span class="end row">
            <RetryOrder view={view} />
            {spec.domains ? <EditDomains view={view} /> : <UploadCertificate scope={scope} view={view} />}
            <DeleteButton
              view={view}
              kind="certificate"
              isProminent
              blocked={status.usedBy?.length ? t.certificateInUse(formatList(status.usedBy)) : undefined}
              onDone={() => navigate(list)}
            >
              {t.deleteCertificateHint}
            </DeleteButton>
          </span>
        )}
      </div>
      {managed && <p class="notice">{managed}</p>}
      <Explanation view={view} />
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
      {!managed && (
        <p>
          <ResourceLink view={view}>{t.editYaml}</ResourceLink>
        </p>
      )}
    </>
  );
}
