// The ports of a load balancer: their form fields, and their table.

import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import type { Frontend, FrontendProtocol, NetworkLoadBalancer, PortMapping } from "../../api/resource";
import { Select, TextField } from "../../components/field";
import { Table } from "../../components/listing";
import { t } from "../../locales/balancers";
import { ConfigureButton } from "./configure";
import { EditHealthCheck, describeCheck } from "./health-check";

export interface PortForm {
  port: string;
  targetPort: string;
  protocol: FrontendProtocol;
}

export const EMPTY_PORT: PortForm = { port: "", targetPort: "", protocol: "tcp" };

export const mappingOf = ({ port, targetPort, protocol }: PortForm): PortMapping => ({
  port: Number(port),
  ...(targetPort && { targetPort: Number(targetPort) }),
  protocol,
});

/** Returns a frontend's protocol and port: `TCP 80`. */
export const describePort = ({ port, protocol }: Frontend) => `${t.protocols[protocol]} ${port}`;

interface PortFieldsProps {
  /** The name of the group of fields, for screen readers. */
  label: string;
  value: PortForm;
  onValue: (value: PortForm) => void;
  /** A button after the fields. */
  children?: ComponentChildren;
}

export function PortFields({ label, value, onValue, children }: PortFieldsProps) {
  const bind = (field: keyof PortForm) => ({
    value: value[field],
    onValue: (text: string) => onValue({ ...value, [field]: text }),
  });
  return (
    <div class="port-fields" role="group" aria-label={label}>
      <TextField label={t.port} type="number" min={1} max={65535} required {...bind("port")} />
      <TextField label={t.targetPort} type="number" min={1} max={65535} placeholder={t.samePort} {...bind("targetPort")} />
      <Select label={t.protocol} options={Object.entries(t.protocols)} {...bind("protocol")} />
      {children}
    </div>
  );
}

export function Ports({ view }: { view: NetworkLoadBalancer }) {
  return (
    <section>
      <div class="row">
        <h2>{t.ports}</h2>
        <span class="end row">
          <EditHealthCheck view={view} />
          <AddPort view={view} />
        </span>
      </div>
      <Table
        caption={t.ports}
        rows={view.spec.frontends}
        keyOf={describePort}
        columns={[
          { title: t.port, cell: describePort },
          { title: t.targetPort, cell: ({ port, target }) => target.port ?? port },
          { title: t.healthCheck, cell: describeCheck },
          { title: "", cell: ({ port }) => <RemovePort view={view} port={port} /> },
        ]}
      />
    </section>
  );
}

function AddPort({ view }: { view: NetworkLoadBalancer }) {
  const [form, setForm] = useState(EMPTY_PORT);
  return (
    <ConfigureButton
      view={view}
      label={t.addPort}
      title={t.addPort}
      confirm={t.addPort}
      body={form.port ? { addPorts: [mappingOf(form)] } : undefined}
      missing={t.enterPort}
      onOpen={() => setForm(EMPTY_PORT)}
    >
      <PortFields label={t.portNumber(view.spec.frontends.length + 1)} value={form} onValue={setForm} />
      <p>
        {t.portsHint} {t.addPortHint}
      </p>
      <p class="note">{t.clientAddressNote}</p>
    </ConfigureButton>
  );
}

const RemovePort = ({ view, port }: { view: NetworkLoadBalancer; port: number }) => (
  <ConfigureButton
    view={view}
    label={t.remove}
    kind="quiet"
    danger
    title={t.removePort(port)}
    confirm={t.remove}
    body={{ removePorts: [port] }}
  >
    <p>{t.removePortHint}</p>
  </ConfigureButton>
);
