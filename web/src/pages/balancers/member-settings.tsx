// The settings of the connections from a load balancer's proxy to its members.

import { useState } from "preact/hooks";
import type { ConfigureBalancer, FrontendTarget, NetworkLoadBalancer } from "../../api/resource";
import { Checkbox, TextArea, TextField, bindingsOf, type Binding } from "../../components/field";
import { dialog } from "../../components/opening";
import { t } from "../../locales/balancers";
import { ConfigureButton } from "./configure";
import { sendsProxyHeader, servesHttp } from "./modes";

const SWITCHES = ["leastConnections", "http2", "tls"] as const;
const TLS_TEXTS = ["tlsServerName", "tlsCaCertificate"] as const;

export type MemberSettings = Record<(typeof SWITCHES)[number], boolean> & Record<(typeof TLS_TEXTS)[number], string>;

export const memberSettingsOf = (target?: FrontendTarget): MemberSettings => ({
  leastConnections: target?.leastConnections ?? false,
  http2: target?.http2 ?? false,
  tls: target?.tls ?? false,
  tlsServerName: target?.tlsServerName ?? "",
  tlsCaCertificate: target?.tlsCaCertificate ?? "",
});

const switchesFor = (hasHttp: boolean) => SWITCHES.filter((field) => hasHttp || field === "leastConnections");

/** Returns the request that turns `before` into `after`. It omits the settings that the form hides. */
export function memberSettingsChange(hasHttp: boolean, before: MemberSettings, after: MemberSettings): ConfigureBalancer {
  const shown = [...switchesFor(hasHttp), ...(hasHttp && after.tls ? TLS_TEXTS : [])];
  return Object.fromEntries(shown.filter((field) => before[field] !== after[field]).map((field) => [field, after[field]]));
}

/** Returns a line for each setting that is on. */
export const describeMemberSettings = (target: FrontendTarget) =>
  SWITCHES.filter((field) => target[field]).map((field) =>
    field === "tls" ? t.memberTlsSummary(target.tlsCaCertificate && target.tlsServerName) : t.memberSwitches[field],
  );

interface FieldsProps extends Binding<MemberSettings> {
  /** Whether a port has HTTP or HTTPS, rather than only the PROXY protocol. */
  hasHttp: boolean;
}

export function MemberSettingsFields({ hasHttp, value, onValue }: FieldsProps) {
  const { bind, tick } = bindingsOf(value, onValue);
  return (
    <>
      {switchesFor(hasHttp).map((field) => (
        <Checkbox key={field} label={t.memberSwitches[field]} hint={t.memberSwitchHints[field]} {...tick(field)} />
      ))}
      {hasHttp && value.tls && (
        <>
          <TextField label={t.serverName} hint={t.serverNameHint} spellcheck={false} {...bind("tlsServerName")} />
          <TextArea label={t.caCertificate} hint={t.caCertificateHint} {...bind("tlsCaCertificate")} />
        </>
      )}
    </>
  );
}

export const EditMemberSettings = dialog(({ view }: { view: NetworkLoadBalancer }) => {
  const { frontends } = view.spec;
  const hasHttp = frontends.some(servesHttp);
  const byPort = frontends.filter(hasHttp ? servesHttp : sendsProxyHeader).map(({ target }) => memberSettingsOf(target));
  const before = byPort[0] ?? memberSettingsOf();
  const [form, setForm] = useState(before);
  const body = memberSettingsChange(hasHttp, before, form);
  return (
    <ConfigureButton
      view={view}
      label={t.editMemberSettings}
      confirm={t.save}
      blocked={!byPort.length && t.noMemberSettings}
      body={Object.keys(body).length ? body : undefined}
    >
      {new Set(byPort.map((one) => JSON.stringify(one))).size > 1 && <p class="notice busy">{t.differsByPort}</p>}
      <MemberSettingsFields hasHttp={hasHttp} value={form} onValue={setForm} />
      {frontends.some(({ http }) => http?.routes?.length) && <p class="note">{t.routesKeepSettings}</p>}
    </ConfigureButton>
  );
});
