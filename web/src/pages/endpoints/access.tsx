// Changes the public address and the TLS certificate of an endpoint.

import { useState } from "preact/hooks";
import type { ModelEndpoint, Serve } from "../../api/resource";
import { workflowRequest } from "../../api/workflow";
import { ErrorNotice } from "../../components/button";
import { cliIn, flag } from "../../components/commands";
import { DomainsField, parseDomains } from "../../components/domains-field";
import { Checkbox, Select } from "../../components/field";
import { dialog } from "../../components/opening";
import { PemField, type PemFile } from "../../components/pem-field";
import { WorkflowButton } from "../../components/workflow";
import { t } from "../../locales/endpoints";

export const Access = dialog(({ view }: { view: ModelEndpoint }) => {
  const { metadata, spec } = view;
  const wasPublic = spec.publicIp ?? false;
  const [isPublic, setPublic] = useState(wasPublic);
  const [prefersAutomatic, setAutomatic] = useState(Boolean(spec.domains || !spec.certificate));
  const storedDomains = spec.domains?.join("\n") ?? "";
  const [domainText, setDomainText] = useState(storedDomains);
  const [chosenRemoving, setRemoving] = useState(false);
  const [certificate, setCertificate] = useState<PemFile>();
  const [privateKey, setPrivateKey] = useState<PemFile>();
  const clearFiles = () => (setCertificate(undefined), setPrivateKey(undefined));
  const isAutomatic = isPublic && prefersAutomatic;
  const domains = parseDomains(domainText);
  // The server removes the domains only if the request states another certificate, or an empty one.
  const dropsDomains = Boolean(spec.domains) && !isAutomatic;
  const isRemoving = chosenRemoving || (dropsDomains && !isPublic && !certificate);
  const hasUpload = Boolean(spec.certificate) && !spec.domains;
  const body: Serve = {
    ...(isPublic !== wasPublic && { publicIp: isPublic }),
    ...(isAutomatic && domains.join("\n") !== storedDomains && { domains }),
    ...(isRemoving && { certificate: "" }),
    ...(certificate && { certificate: certificate.text }),
    ...(privateKey && { privateKey: privateKey.text }),
  };
  const unusable = [certificate, privateKey].find((file) => file && !file.text);
  const fileError = unusable && t.notPem(unusable.name);
  const missingDomain = isAutomatic && !domains.length ? t.enterDomain : undefined;
  const missingFile = isPublic && !isAutomatic && !hasUpload && !certificate ? t.selectCertificate : undefined;
  const disabledReason = fileError ?? missingDomain ?? missingFile ?? (Object.keys(body).length ? undefined : t.nothingChanged);
  // A combined PEM file has the private key in it, so snippets show neither file.
  const shown = { ...body, ...(certificate && { certificate: "CERTIFICATE" }), ...(privateKey && { privateKey: "PRIVATE-KEY" }) };
  const flags = [
    isPublic !== wasPublic && (isPublic ? "--public" : "--internal"),
    ...(body.domains ?? []).map((domain) => flag("--domain", domain)),
    isRemoving && "--no-certificate",
    flag("--certificate", certificate?.name),
    flag("--private-key", privateKey?.name),
  ];
  return (
    <WorkflowButton
      view={view}
      label={t.edit}
      kind="quiet"
      title={t.accessTitle(metadata.name)}
      confirm={t.save}
      disabledReason={disabledReason}
      request={disabledReason ? undefined : workflowRequest(metadata.ref, "serve", body)}
      shownRequest={workflowRequest(metadata.ref, "serve", shown)}
      equivalents={() => ({ rempart: cliIn(metadata, "model", "serve", metadata.name, ...flags) })}
    >
      <Checkbox
        label={t.publicAddress}
        hint={t.publicAddressHint}
        checked={isPublic}
        onValue={(checked) => (setPublic(checked), setRemoving(false), checked && prefersAutomatic && clearFiles())}
      />
      {isPublic && (
        <Select
          label={t.certificateType}
          options={Object.entries(t.certificateTypes)}
          value={isAutomatic ? "automatic" : "uploaded"}
          onValue={(type) => (setAutomatic(type === "automatic"), clearFiles())}
        />
      )}
      {isAutomatic && <DomainsField label={t.domains} hint={t.domainsHint} required value={domainText} onValue={setDomainText} />}
      {dropsDomains && <p class="notice busy">{isRemoving ? t.dropsToHttp : t.dropsDomains}</p>}
      {hasUpload && !isPublic && (
        <Checkbox
          label={t.removeCertificate}
          hint={t.removeCertificateHint}
          checked={chosenRemoving}
          onValue={(checked) => (setRemoving(checked), checked && clearFiles())}
        />
      )}
      {!isAutomatic && !chosenRemoving && (
        <>
          <PemField label={t.certificate} hint={hasUpload ? t.renewCertificateHint : t.certificateHint} onValue={setCertificate} />
          <PemField label={t.privateKey} hint={t.privateKeyHint} onValue={setPrivateKey} />
        </>
      )}
      <ErrorNotice>{fileError}</ErrorNotice>
    </WorkflowButton>
  );
});
