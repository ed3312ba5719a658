// The dialog that uploads a certificate with its private key.

import { useState } from "preact/hooks";
import { create, createRequest } from "../../api/call";
import { bodyOf, change } from "../../api/change";
import { apiPath, collection, nameOf, type Scope } from "../../api/path";
import type { Certificate } from "../../api/resource";
import { ErrorNotice } from "../../components/button";
import { cliIn } from "../../components/commands";
import { DialogButton } from "../../components/dialog";
import { NameField } from "../../components/field";
import { dialog } from "../../components/opening";
import { PemField, type PemFile } from "../../components/pem-field";
import { navigate } from "../../components/router";
import { t } from "../../locales/balancers";
import { certificateUrl } from "./parts";

/** Replaces the content of `view`, or else creates a certificate. */
export const UploadCertificate = dialog(({ scope, view }: { scope: Scope; view?: Certificate }) => {
  const [name, setName] = useState("");
  const [chain, setChain] = useState<PemFile>();
  const [privateKey, setPrivateKey] = useState<PemFile>();
  const ref = view?.metadata.ref ?? `${collection("certificates", scope)}/${name || "shop"}`;
  const isReplacement = Boolean(view?.spec.certificate);
  const label = isReplacement ? t.replaceCertificate : t.uploadCertificate;
  const unusable = [chain, privateKey].find((file) => file && !file.text);
  const fileError = unusable && t.notPem(unusable.name);
  const spec = { certificate: chain?.text, privateKey: privateKey?.text };
  // A combined PEM file has the private key in it, so snippets show neither file.
  const shown = bodyOf({ ...view, spec: { certificate: "CERTIFICATE", privateKey: privateKey && "PRIVATE-KEY" } });
  const flags = [`--certificate=${chain?.name ?? "FILE"}`, privateKey && `--private-key=${privateKey.name}`];
  return (
    <DialogButton
      label={label}
      confirm={view ? t.save : t.create}
      disabledReason={chain ? fileError : t.selectCertificate}
      snippets={{
        rempart: cliIn(scope, "certificate", "upload", nameOf(ref), ...flags),
        requests: [view ? { method: "PUT", path: apiPath(ref), body: shown } : createRequest(ref, shown)],
      }}
      requests={[{ method: "PUT", path: apiPath(ref), body: bodyOf({ ...view, spec }) }]}
      task={() => (view ? change<Certificate>(ref, (latest) => bodyOf({ ...latest, spec })) : create(ref, { spec }))}
      onDone={view ? undefined : () => navigate(certificateUrl(scope, name))}
    >
      {!view && <NameField value={name} onValue={setName} placeholder="shop" />}
      <PemField label={t.certificate} hint={t.chainHint} onValue={setChain} />
      <PemField label={t.privateKey} hint={isReplacement ? t.keepPrivateKeyHint : t.privateKeyHint} onValue={setPrivateKey} />
      {isReplacement && <p class="note">{t.replaceCertificateHint}</p>}
      <ErrorNotice>{fileError}</ErrorNotice>
    </DialogButton>
  );
});
