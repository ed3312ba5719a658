// The options of a load balancer's ports: certificates, the HTTP settings and the PROXY protocol.

import { useState } from "preact/hooks";
import { managerOf } from "../../api/managed";
import { collection, nameOf, type Scope } from "../../api/path";
import type { Certificate, ConfigureBalancer, Frontend, NetworkLoadBalancer, PortMode } from "../../api/resource";
import { useWatch } from "../../api/watch";
import { NameChoices } from "../../components/choices";
import { DomainsField, parseDomains } from "../../components/domains-field";
import { Checkbox, NumberField, bindingsOf, type Binding } from "../../components/field";
import { dialog } from "../../components/opening";
import { t } from "../../locales/balancers";
import { certificateUrl } from "../certificates/parts";
import { ConfigureButton } from "./configure";
import { describeMemberSettings } from "./member-settings";
import { isHttp, modeOf, proxiedModes, sendsProxyHeader, sourceNote } from "./modes";

export interface OptionsForm {
  domains: string;
  certificates: string[];
  redirectToHttps: boolean;
  stickySessions: boolean;
  idleTimeout: string;
  proxyProtocol: boolean;
}

export const NO_OPTIONS: OptionsForm = {
  domains: "",
  certificates: [],
  redirectToHttps: false,
  stickySessions: false,
  idleTimeout: "",
  proxyProtocol: false,
};

const certificatesOf = ({ http }: Frontend) => http?.certificateRefs?.map(({ resource }) => nameOf(resource)) ?? [];

/** Returns the request that turns `before` into `after`. It omits the options that the form hides for these protocols. */
export function optionsChange(modes: readonly PortMode[], before: OptionsForm, after: OptionsForm): ConfigureBalancer {
  const differs = (field: keyof OptionsForm) => String(before[field]) !== String(after[field]);
  const change: ConfigureBalancer = {};
  if (modes.includes("https")) {
    const domains = parseDomains(after.domains);
    if (differs("domains") && domains.length) change.domains = domains;
    if (differs("certificates")) change.certificates = after.certificates;
    // With domains alone, the server could turn on a redirect that the form shows as off.
    if (differs("redirectToHttps") || change.domains) change.redirectToHttps = after.redirectToHttps;
  }
  if (modes.some(isHttp)) {
    if (differs("stickySessions")) change.stickySessions = after.stickySessions;
    if (differs("idleTimeout") && after.idleTimeout) change.idleTimeout = Number(after.idleTimeout);
  }
  if (modes.includes("tcp") && differs("proxyProtocol")) change.proxyProtocol = after.proxyProtocol;
  return change;
}

interface FieldsProps extends Binding<OptionsForm> {
  scope: Scope;
  /** The form as it was opened. An omitted option keeps its value, so a text that was set cannot be cleared. */
  before?: OptionsForm;
}

export function HttpsFields({ scope, before, value, onValue }: FieldsProps) {
  const { bind, tick } = bindingsOf(value, onValue);
  return (
    <>
      <NameChoices
        label={t.existingCertificates}
        collection={collection("certificates", scope)}
        isOffered={(certificate) => !managerOf(certificate)}
        {...bind("certificates")}
      />
      <DomainsField label={t.automaticDomains} hint={t.domainsHint} required={Boolean(before?.domains)} {...bind("domains")} />
      <Checkbox label={t.redirect} hint={t.redirectHint} {...tick("redirectToHttps")} />
    </>
  );
}

/** Shows the fields that apply to ports with these protocols. */
export function OptionFields({ modes, ...props }: FieldsProps & { modes: readonly PortMode[] }) {
  const { before, value, onValue } = props;
  const { bind, tick } = bindingsOf(value, onValue);
  return (
    <>
      {modes.includes("https") && <HttpsFields {...props} />}
      {modes.some(isHttp) && (
        <>
          <Checkbox label={t.stickySessions} hint={t.stickySessionsHint} {...tick("stickySessions")} />
          <NumberField
            label={t.idleTimeout}
            max={3600}
            placeholder="60"
            required={Boolean(before?.idleTimeout)}
            {...bind("idleTimeout")}
          />
        </>
      )}
      {modes.includes("tcp") && <Checkbox label={t.proxyProtocol} hint={t.proxyProtocolHint} {...tick("proxyProtocol")} />}
    </>
  );
}

/** Lists the options of one port. */
export function PortOptions({ frontend, scope }: { frontend: Frontend; scope: Scope }) {
  const { redirectToHttps, stickySessions, idleTimeout } = frontend.http ?? {};
  if (redirectToHttps) return <>{t.redirects}</>;
  const options = [
    ...certificatesOf(frontend).map((name) => (
      <a href={certificateUrl(scope, name)}>
        {t.certificate} {name}
      </a>
    )),
    stickySessions && t.stickySessions,
    idleTimeout && t.idleTimeoutSummary(idleTimeout),
    sendsProxyHeader(frontend) && t.proxyProtocol,
    ...describeMemberSettings(frontend.target),
  ].filter(Boolean);
  return <div>{options.length ? options.map((option, position) => <div key={position}>{option}</div>) : "–"}</div>;
}

export const EditOptions = dialog(({ view, scope }: { view: NetworkLoadBalancer; scope: Scope }) => {
  const { frontends } = view.spec;
  const modes = frontends.map(modeOf);
  const settings = frontends.flatMap(({ http }) => http ?? []);
  const withMode = (mode: PortMode) => frontends.filter((frontend) => modeOf(frontend) === mode);
  const certificates = [...new Set(frontends.flatMap(certificatesOf))];
  const refs = certificates.map((name) => `${collection("certificates", scope)}/${name}`);
  const { items } = useWatch(refs);
  const own = refs.map((ref) => items.get(ref) as Certificate | undefined).find((one) => one?.status.owner === view.metadata.ref);
  const stored: OptionsForm = {
    domains: own?.spec.domains?.join("\n") ?? "",
    certificates,
    redirectToHttps: frontends.some(({ port, http }) => port === 80 && http?.redirectToHttps),
    stickySessions: settings.some(({ stickySessions }) => stickySessions),
    idleTimeout: String(settings[0]?.idleTimeout ?? ""),
    proxyProtocol: withMode("tcp").some(sendsProxyHeader),
  };
  const differsByPort = [
    withMode("https").map(certificatesOf),
    withMode("tcp").map(sendsProxyHeader),
    settings.map(({ stickySessions = false, idleTimeout }) => [stickySessions, idleTimeout]),
  ].some((values) => new Set(values.map(String)).size > 1);
  // The form follows the stored options until the first edit, because the domains may arrive after the dialog has opened.
  const [edit, setEdit] = useState<{ before: OptionsForm; form: OptionsForm }>();
  const { before, form } = edit ?? { before: stored, form: stored };
  const body = optionsChange(modes, before, form);
  const lacksCertificate = body.certificates?.length === 0;
  return (
    <ConfigureButton
      view={view}
      label={t.editPortOptions}
      confirm={t.save}
      blocked={!settings.length && !modes.includes("tcp") && t.noPortOptions}
      body={Object.keys(body).length && !lacksCertificate ? body : undefined}
      missing={lacksCertificate ? t.keepCertificate : t.nothingChanged}
    >
      {differsByPort && <p class="notice busy">{t.differsByPort}</p>}
      <OptionFields scope={scope} modes={modes} before={before} value={form} onValue={(form) => setEdit({ before, form })} />
      <p class="note">{sourceNote(proxiedModes(modes, form.proxyProtocol))}</p>
    </ConfigureButton>
  );
});
