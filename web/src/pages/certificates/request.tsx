// The dialogs for automatic certificates: a request, a change of domains, and another attempt after a failed order.

import { useState } from "preact/hooks";
import { bodyOf, change } from "../../api/change";
import { collection, metadataOf, nameOf, type Scope } from "../../api/path";
import type { Certificate } from "../../api/resource";
import { EditButton } from "../../components/action-buttons";
import { cliIn, writeSnippets } from "../../components/commands";
import { CreateButton } from "../../components/create-button";
import { DialogButton } from "../../components/dialog";
import { DomainsField, parseDomains } from "../../components/domains-field";
import { asList, asText } from "../../components/draft";
import { NameField } from "../../components/field";
import { dialog } from "../../components/opening";
import { navigate } from "../../components/router";
import { t } from "../../locales/balancers";
import { certificateUrl } from "./parts";

function requestCommand(ref: string, domains: readonly string[]): string {
  const flags = domains.map((domain) => `--domain=${domain}`);
  return cliIn(metadataOf(ref), "certificate", "request", nameOf(ref), ...flags);
}

const withDomains = (view: Certificate, domains: string[]) => bodyOf({ ...view, spec: { domains } });

export const RequestCertificate = dialog(({ scope }: { scope: Scope }) => {
  const [name, setName] = useState("");
  const [text, setText] = useState("");
  const ref = `${collection("certificates", scope)}/${name || "shop"}`;
  const domains = parseDomains(text);
  return (
    <CreateButton
      label={t.requestCertificate}
      kind="main"
      resource={{ ref, body: { spec: { domains } } }}
      read={(name, spec) => (setName(name), setText(asList(spec.domains).map(asText).join("\n")))}
      rempart={requestCommand(ref, domains)}
      onCreated={(created) => navigate(certificateUrl(scope, nameOf(created)))}
    >
      <NameField value={name} onValue={setName} placeholder="shop" />
      <DomainsField label={t.domains} hint={t.domainsHint} required value={text} onValue={setText} />
      <p class="note">{t.requestCertificateHint}</p>
    </CreateButton>
  );
});

export const EditDomains = dialog(({ view }: { view: Certificate }) => {
  const [text, setText] = useState(view.spec.domains?.join("\n") ?? "");
  const domains = parseDomains(text);
  return (
    <EditButton
      view={view}
      label={t.editDomains}
      edit={(latest) => withDomains(latest, domains)}
      rempart={requestCommand(view.metadata.ref, domains)}
    >
      <DomainsField label={t.domains} hint={t.domainsHint} required value={text} onValue={setText} />
      {view.status.expiresAt && <p class="note">{t.editDomainsHint}</p>}
    </EditButton>
  );
});

/** Writes the same spec again, which ends the pause after a failed order. Terraform has no equivalent, because it sees no change. */
export function RetryOrder({ view }: { view: Certificate }) {
  const { domains = [] } = view.spec;
  const { requests } = writeSnippets("certificate", view.metadata.ref, withDomains(view, domains));
  // A restricted port 80 hides the reason of a failed order, although a private authority may be able to connect.
  const mayHaveFailed = ["CertificateOrderFailed", "ChallengePortClosed"].includes(view.status.conditions?.[0]?.reason ?? "");
  return mayHaveFailed ? (
    <DialogButton
      label={t.retryOrder}
      snippets={{ rempart: requestCommand(view.metadata.ref, domains), requests }}
      task={() => change<Certificate>(view.metadata.ref, bodyOf)}
    >
      <p>{t.retryOrderHint}</p>
    </DialogButton>
  ) : null;
}
