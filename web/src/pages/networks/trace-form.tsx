// A form that traces one connection, for workspaces too large to draw and for addresses that are not in the diagram.

import { useState } from "preact/hooks";
import { Problem, get } from "../../api/call";
import type { Scope } from "../../api/path";
import type { Trace } from "../../api/resource";
import { useTask } from "../../components/dialog";
import { Button, ErrorNotice } from "../../components/button";
import { NumberField, Select, TextField } from "../../components/field";
import { Table } from "../../components/listing";
import { ApiMessage } from "../../messages";
import { t } from "../../locales/tenant";
import { tracePath } from "./trace";
import { Outcome } from "./outcome";

/** The API has one parameter for either end, so its name would mislead. The reason quotes the value. */
function withoutFieldName(error: unknown): never {
  throw error instanceof Problem && error.fieldErrors[0] ? new Error(error.fieldErrors[0].reason) : error;
}

export function TraceForm({ scope }: { scope: Scope }) {
  const [from, setFrom] = useState("");
  const [to, setTo] = useState("");
  const [protocol, setProtocol] = useState("tcp");
  const [port, setPort] = useState("22");
  const [trace, setTrace] = useState<Trace>();
  const { busy, problem, run } = useTask();
  const submit = (event: Event) => {
    event.preventDefault();
    setTrace(undefined);
    void run(() => get<Trace>(tracePath(scope, { from: from.trim(), to: to.trim(), protocol, port })).then(setTrace, withoutFieldName));
  };
  return (
    <form onSubmit={submit} onInput={() => setTrace(undefined)}>
      <div class="row tools">
        <TextField label={t.traceSource} required value={from} onValue={setFrom} placeholder="web-1, 203.0.113.7" />
        <TextField label={t.traceDestination} required value={to} onValue={setTo} placeholder="db-1, 192.0.2.7" />
        <Select label={t.protocol} value={protocol} onValue={setProtocol} options={["tcp", "udp", "icmp"]} />
        {protocol !== "icmp" && <NumberField label={t.port} max={65535} value={port} onValue={setPort} />}
        <Button type="submit" kind="main" busy={busy}>
          {t.checkConnection}
        </Button>
      </div>
      <ErrorNotice>{problem}</ErrorNotice>
      {trace && (
        <Table
          caption={t.reason}
          rows={trace.steps}
          keyOf={(step) => step.message}
          columns={[
            {
              title: t.result,
              cell: (step) => <Outcome step={step} />,
            },
            { title: t.reason, cell: (step) => <ApiMessage id={step.messageId}>{step.message}</ApiMessage> },
          ]}
        />
      )}
    </form>
  );
}
