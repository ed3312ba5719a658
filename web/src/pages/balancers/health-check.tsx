// The health check of a load balancer. A request names only the settings that the user changed, so the server supplies the defaults.

import { useState } from "preact/hooks";
import type { Frontend, HealthCheck, HealthCheckChange, NetworkLoadBalancer } from "../../api/resource";
import { Checkbox, NumberField, TextField, bindingsOf, type Binding } from "../../components/field";
import { dialog } from "../../components/opening";
import { t } from "../../locales/balancers";
import { ConfigureButton } from "./configure";

/** The numeric settings. `initial` is the server's default, and is only shown as a placeholder. */
const SETTINGS = [
  { field: "interval", min: 1, max: 86_400, initial: "2" },
  { field: "timeout", min: 1, max: 600, initial: "1" },
  { field: "retry", min: 0, max: 10, initial: "1" },
  { field: "port", min: 1, max: 65_535, initial: undefined },
] as const;

export type CheckForm = { isOn: boolean; path: string; host: string; tls: boolean } & Record<(typeof SETTINGS)[number]["field"], string>;

export const DEFAULT_CHECK: CheckForm = { isOn: true, interval: "", timeout: "", retry: "", port: "", path: "", host: "", tls: false };

export function checkFormOf(check: HealthCheck | undefined): CheckForm {
  const { path = "", host = "", tls = false } = check ?? {};
  const form = { ...DEFAULT_CHECK, isOn: Boolean(check), path, host, tls };
  for (const { field } of SETTINGS) form[field] = String(check?.[field] ?? "");
  return form;
}

/** Returns the change that turns `before` into `after`, if they differ. */
export function checkChange(before: CheckForm, after: CheckForm): HealthCheckChange | undefined {
  if (!after.isOn) return before.isOn ? { off: true } : undefined;
  // Port 0 stands for each target port. It also turns the check on if no setting is given.
  const change: HealthCheckChange = before.isOn ? {} : { port: 0 };
  for (const { field } of SETTINGS) {
    if (after[field] !== before[field] && (after[field] || field === "port")) change[field] = Number(after[field]);
  }
  if (after.path !== before.path) change.path = after.path;
  // The server removes the Host header with the path.
  if (after.path && after.host !== before.host) change.host = after.host;
  if (after.tls !== before.tls) change.tls = after.tls;
  return Object.keys(change).length ? change : undefined;
}

export function describeCheck({ port: ownPort, target }: Pick<Frontend, "port" | "target">): string {
  if (!target.healthCheck) return t.none;
  const targetPort = target.port ?? ownPort;
  const { port = targetPort, host = "", path, tls, interval, timeout, retry } = target.healthCheck;
  const hasTls = tls || (target.tls && port === targetPort);
  const probe = path ? `${hasTls ? "HTTPS" : "HTTP"} ${port} ${host}${path}` : `${hasTls ? "TLS" : "TCP"} ${port}`;
  return t.checkSummary(probe, interval, timeout, retry);
}

interface CheckFieldsProps extends Binding<CheckForm> {
  /** Whether the check is that of a route, to which the hints about other ports do not apply. */
  isRoute?: boolean;
  /** The form as it was opened. */
  before: CheckForm;
}

export function CheckFields({ isRoute, before, value, onValue }: CheckFieldsProps) {
  const { bind, tick } = bindingsOf(value, onValue);
  return (
    <>
      <Checkbox label={t.checkMembers} hint={t.checkHint} {...tick("isOn")} />
      {value.isOn && (
        <div class="columns">
          {SETTINGS.map(({ field, initial, ...range }) => (
            // An omitted setting keeps its value, so only the port can be cleared.
            <NumberField
              key={field}
              label={t.checkFields[field]}
              {...range}
              required={field !== "port" && Boolean(before[field])}
              placeholder={initial ?? t.targetPort}
              hint={field === "port" && !isRoute && t.checkPortHint}
              {...bind(field)}
            />
          ))}
        </div>
      )}
      {value.isOn && (
        <TextField
          label={t.checkPath}
          hint={isRoute ? t.checkPathHint : `${t.checkPathHint} ${t.checkPathPorts}`}
          spellcheck={false}
          {...bind("path")}
        />
      )}
      {value.isOn && value.path && <TextField label={t.checkHost} hint={t.checkHostHint} spellcheck={false} {...bind("host")} />}
      {value.isOn && <Checkbox label={t.checkTls} hint={t.checkTlsHint} {...tick("tls")} />}
    </>
  );
}

export const EditHealthCheck = dialog(({ view }: { view: NetworkLoadBalancer }) => {
  const checks = view.spec.frontends.flatMap(({ target }) => target.healthCheck ?? []);
  // It is normal that only some ports have the path, the Host header and TLS.
  const { path, host, tls } = checkFormOf(checks.find((check) => check.path || check.tls));
  const forms = checks.map((check) => checkFormOf({ path, host, tls, ...check }));
  const before = forms[0] ?? checkFormOf(undefined);
  const [form, setForm] = useState(before);
  const healthCheck = checkChange(before, form);
  return (
    <ConfigureButton view={view} label={t.editHealthCheck} confirm={t.save} body={healthCheck && { healthCheck }}>
      {new Set(forms.map((one) => JSON.stringify(one))).size > 1 && <p class="notice busy">{t.differsByPort}</p>}
      <CheckFields before={before} value={form} onValue={setForm} />
      {view.spec.frontends.some(({ http }) => http?.routes?.length) && <p class="note">{t.routesKeepSettings}</p>}
    </ConfigureButton>
  );
});
