// The ports of a load balancer: their form fields, and their table.

import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import type { Scope } from "../../api/path";
import type { Frontend, NetworkLoadBalancer, PortMapping, PortMode } from "../../api/resource";
import { NumberField, Select, bindingsOf, type Binding } from "../../components/field";
import { Table } from "../../components/listing";
import { dialog } from "../../components/opening";
import { t } from "../../locales/balancers";
import { AdmitField } from "./admission";
import { ConfigureButton } from "./configure";
import { EditHealthCheck, describeCheck } from "./health-check";
import { modeOf, proxiedModes, sendsProxyHeader, sourceNote } from "./modes";
import { EditOptions, HttpsFields, NO_OPTIONS, PortOptions, optionsChange } from "./options";

export interface PortForm {
  port: string;
  targetPort: string;
  protocol: PortMode;
}

export const EMPTY_PORT: PortForm = { port: "", targetPort: "", protocol: "tcp" };

export const mappingOf = ({ port, targetPort, protocol }: PortForm): PortMapping => ({
  port: Number(port),
  ...(targetPort && { targetPort: Number(targetPort) }),
  protocol,
});

/** Returns a frontend's protocol and port: `TCP 80`. */
export const describePort = (frontend: Frontend) => `${t.protocols[modeOf(frontend)]} ${frontend.port}`;

const USUAL_PORTS: Partial<Record<PortMode, string>> = { http: "80", https: "443" };

/** Changes the protocol, and suggests its usual port unless the user has entered an unusual one. */
function withProtocol(form: PortForm, protocol: PortMode): PortForm {
  const isUsual = !form.port || Object.values(USUAL_PORTS).includes(form.port);
  return { ...form, protocol, port: (isUsual && USUAL_PORTS[protocol]) || form.port };
}

interface PortFieldsProps extends Binding<PortForm> {
  /** The name of the group of fields, for screen readers. */
  label: string;
  /** Whether the members are reached by TLS, which changes the default target port. */
  hasTls: boolean;
  /** A button after the fields. */
  children?: ComponentChildren;
}

export function PortFields({ label, hasTls, value, onValue, children }: PortFieldsProps) {
  const { bind } = bindingsOf(value, onValue);
  const defaultTarget = value.protocol === "https" && !hasTls ? "80" : t.samePort;
  return (
    <div class="port-fields" role="group" aria-label={label}>
      <NumberField label={t.port} max={65535} required {...bind("port")} />
      <NumberField label={t.targetPort} max={65535} placeholder={defaultTarget} {...bind("targetPort")} />
      <Select
        label={t.protocol}
        options={Object.entries(t.protocols)}
        value={value.protocol}
        onValue={(protocol) => onValue(withProtocol(value, protocol as PortMode))}
      />
      {children}
    </div>
  );
}

export function Ports({ view, scope }: { view: NetworkLoadBalancer; scope: Scope }) {
  return (
    <section>
      <div class="row">
        <h2>{t.ports}</h2>
        <span class="end row">
          <EditOptions view={view} scope={scope} />
          <EditHealthCheck view={view} />
          <AddPort view={view} scope={scope} />
        </span>
      </div>
      <Table
        caption={t.ports}
        rows={view.spec.frontends}
        keyOf={describePort}
        columns={[
          { title: t.port, cell: describePort },
          { title: t.targetPort, cell: ({ port, target, http }) => (http?.redirectToHttps ? "–" : (target.port ?? port)) },
          { title: t.portOptions, cell: (frontend) => <PortOptions frontend={frontend} scope={scope} /> },
          { title: t.healthCheck, cell: (frontend) => (frontend.http?.redirectToHttps ? "–" : describeCheck(frontend)) },
          { title: "", cell: ({ port }) => <RemovePort view={view} port={port} /> },
        ]}
      />
    </section>
  );
}

const AddPort = dialog(({ view, scope }: { view: NetworkLoadBalancer; scope: Scope }) => {
  const [form, setForm] = useState(EMPTY_PORT);
  const { frontends } = view.spec;
  const [options, setOptions] = useState({ ...NO_OPTIONS, redirectToHttps: frontends.every(({ port }) => port !== 80) });
  const [admit, setAdmit] = useState(false);
  // A further HTTPS port gets the certificates of the first.
  const isFirstHttps = form.protocol === "https" && !frontends.map(modeOf).includes("https");
  const model = frontends.find(({ port }) => port === Number(form.port)) ?? frontends[0]!;
  const proxied = proxiedModes([form.protocol], sendsProxyHeader(model));
  const body = {
    addPorts: [mappingOf(form)],
    ...(isFirstHttps && optionsChange(["https"], NO_OPTIONS, options)),
    ...(proxied[0] && admit && { admit }),
  };
  return (
    <ConfigureButton view={view} label={t.addPort} body={form.port ? body : undefined} missing={t.enterPort}>
      <PortFields label={t.portNumber(frontends.length + 1)} hasTls={Boolean(model.target.tls)} value={form} onValue={setForm} />
      <p>
        {t.portsHint} {t.addPortHint}
      </p>
      {isFirstHttps && <HttpsFields scope={scope} value={options} onValue={setOptions} />}
      <p class="note">{sourceNote(proxied)}</p>
      {proxied[0] && <AdmitField checked={admit} onValue={setAdmit} />}
    </ConfigureButton>
  );
});

const RemovePort = ({ view, port }: { view: NetworkLoadBalancer; port: number }) => (
  <ConfigureButton view={view} label={t.remove} kind="quiet" danger title={t.removePort(port)} body={{ removePorts: [port] }}>
    <p>{t.removePortHint}</p>
  </ConfigureButton>
);
