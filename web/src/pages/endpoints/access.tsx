// Changes the public address and the TLS certificate of an endpoint.

import { useState } from "preact/hooks";
import { writePermission } from "../../api/dry-run";
import type { ModelEndpoint, Serve } from "../../api/resource";
import { workflowRequest } from "../../api/workflow";
import { ErrorNotice } from "../../components/button";
import { command, scopeFlags } from "../../components/commands";
import { Checkbox } from "../../components/field";
import { PemField, type PemFile } from "../../components/pem-field";
import { WorkflowButton } from "../../components/workflow";
import { t } from "../../locales/endpoints";
import { flag } from "../instances/launch";

export function Access({ view: { metadata, spec } }: { view: ModelEndpoint }) {
  const [chosenPublic, setPublic] = useState<boolean>();
  const [isRemoving, setRemoving] = useState(false);
  const [certificate, setCertificate] = useState<PemFile>();
  const [privateKey, setPrivateKey] = useState<PemFile>();
  const clearFiles = () => (setCertificate(undefined), setPrivateKey(undefined));
  const wasPublic = spec.publicIp ?? false;
  const isPublic = chosenPublic ?? wasPublic;
  const body: Serve = {
    ...(isPublic !== wasPublic && { publicIp: isPublic }),
    ...(isRemoving && { certificate: "" }),
    ...(certificate && { certificate: certificate.text }),
    ...(privateKey && { privateKey: privateKey.text }),
  };
  const unusable = [certificate, privateKey].find((file) => file && !file.text);
  const fileError = unusable && t.notPem(unusable.name);
  const disabledReason = fileError ?? (Object.keys(body).length ? undefined : t.nothingChanged);
  // A combined PEM file has the private key in it, so snippets show neither file.
  const shown = { ...body, ...(certificate && { certificate: "CERTIFICATE" }), ...(privateKey && { privateKey: "PRIVATE-KEY" }) };
  const flags = [
    isPublic !== wasPublic && (isPublic ? "--public" : "--internal"),
    isRemoving && "--no-certificate",
    flag("--certificate", certificate?.name),
    flag("--private-key", privateKey?.name),
  ];
  return (
    <WorkflowButton
      label={t.edit}
      kind="quiet"
      blocked={Boolean(metadata.deletedAt) && t.errors.deleting}
      title={t.accessTitle(metadata.name)}
      confirm={t.save}
      requires={writePermission(metadata.ref)}
      disabledReason={disabledReason}
      request={disabledReason ? undefined : workflowRequest(metadata.ref, "serve", body)}
      shownRequest={workflowRequest(metadata.ref, "serve", shown)}
      equivalents={() => ({ rempart: command("rempart", "model", "serve", metadata.name, ...flags, ...scopeFlags(metadata)) })}
      onOpen={() => (setPublic(undefined), setRemoving(false), clearFiles())}
      onDone={clearFiles}
    >
      <Checkbox
        label={t.publicAddress}
        hint={t.publicAddressHint}
        checked={isPublic}
        onValue={(checked) => (setPublic(checked), setRemoving(false))}
      />
      {spec.certificate && !isPublic && (
        <Checkbox
          label={t.removeCertificate}
          hint={t.removeCertificateHint}
          checked={isRemoving}
          onValue={(checked) => (setRemoving(checked), checked && clearFiles())}
        />
      )}
      {!isRemoving && (
        <>
          <PemField
            label={t.certificate}
            hint={spec.certificate ? t.renewCertificateHint : t.certificateHint}
            onValue={setCertificate}
          />
          <PemField label={t.privateKey} hint={t.privateKeyHint} onValue={setPrivateKey} />
        </>
      )}
      <ErrorNotice>{fileError}</ErrorNotice>
    </WorkflowButton>
  );
}
