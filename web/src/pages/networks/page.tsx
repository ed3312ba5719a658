// The networks page, with a reachability diagram. The API computes each result from its own state; no packets are sent.

import { useEffect, useState } from "preact/hooks";
import type { TraceStep } from "rempart-api";
import { find, get } from "../../api/call";
import { collection, type Scope } from "../../api/path";
import { useLoaded } from "../../api/poll";
import { bridgedTo } from "../../api/provider-networks";
import type { Network, Resource, Trace, Workspace } from "../../api/resource";
import { useTick } from "../../api/tick";
import { useWatch } from "../../api/watch";
import { stateColumn } from "../../components/columns";
import { errorMessage } from "../../components/dialog";
import { ErrorNotice } from "../../components/button";
import { Commands } from "../../components/commands";
import { NumberField, Select } from "../../components/field";
import { Listing, ResourceTable, Table, type Column } from "../../components/listing";
import { PageLink } from "../../components/page-link";
import type { Params } from "../../components/router";
import { Heading, Section } from "../../components/section";
import { kindTitle } from "../../locales/kinds";
import { ApiMessage } from "../../messages";
import { t } from "../../locales/tenant";
import { NewNetwork, RemoveNetwork } from "./actions";
import { ANY_ADDRESS, tracePath, traceSnippets, type Connection } from "./trace";
import { computeLayout, externalLabel } from "./layout";
import { Outcome } from "./outcome";
import { INTERNET, Diagram } from "./diagram";
import { TraceForm } from "./trace-form";

/** The maximum number of destination instances traced at once. */
const MAX_TRACED = 40;

/** The key of the trace from the internet to the selected instance. It is not a valid instance name. */
const INBOUND = "from the internet";

/** Traces each connection. `state` must change whenever a result may have changed. */
function useTraces(scope: Scope, connections: ReadonlyMap<string, Connection>, state: string) {
  const [traces, setTraces] = useState<ReadonlyMap<string, Trace>>(new Map());
  const [problem, setProblem] = useState<string>();
  const connectionsKey = JSON.stringify([...connections]);
  const tick = useTick();
  useEffect(() => setTraces(new Map()), [connectionsKey]);
  useEffect(() => {
    const controller = new AbortController();
    setProblem(undefined);
    for (const [name, connection] of connections) {
      get<Trace>(tracePath(scope, connection), controller.signal).then(
        (trace) => setTraces((known) => new Map(known).set(name, trace)),
        (error: unknown) => {
          if (controller.signal.aborted) return;
          setTraces((known) => new Map([...known].filter(([other]) => other !== name)));
          setProblem(errorMessage(error));
        },
      );
    }
    return () => controller.abort();
  }, [connectionsKey, state, tick]);
  return { traces, failure: problem };
}

/** The largest workspace, in resources, for which the diagram is drawn. */
const MAX_DRAWN = 1000;

export function Networks({ params }: { params: Params }) {
  const scope = { tenant: params.tenant ?? "", workspace: params.workspace };
  const ref = `${collection("workspaces", { tenant: scope.tenant })}/${scope.workspace}`;
  const size = useLoaded(async () => (await find<Workspace>(ref).catch(() => undefined))?.status?.resourceCount ?? 0, []);
  return (
    <>
      <h1>{kindTitle("network")}</h1>
      {size === undefined ? (
        <p class="waiting">{t.loading}</p>
      ) : size <= MAX_DRAWN ? (
        <NetworkDiagramView scope={scope} />
      ) : (
        <>
          <p>{t.diagramTooLarge}</p>
          <TraceForm scope={scope} />
          <Listing<Network>
            collection={collection("networks", scope)}
            caption={kindTitle("network")}
            columns={columns()}
            empty={t.noNetworks}
          >
            <NewNetwork scope={scope} />
          </Listing>
        </>
      )}
    </>
  );
}

function NetworkName({ view }: { view: Network }) {
  const provider = bridgedTo(view);
  return (
    <div>
      <PageLink to={view.metadata.ref} />
      {provider && <small class="caption">{t.onProviderNetwork(provider.name)}</small>}
    </div>
  );
}

const columns = (): Column<Network>[] => [
  { title: t.name, cell: (view) => <NetworkName view={view} /> },
  stateColumn(),
  { title: "IPv4", cell: ({ status }) => <code>{status?.cidr.ipv4 ?? "–"}</code> },
  { title: "IPv6", cell: ({ status }) => <code>{status?.cidr.ipv6 ?? "–"}</code>, wide: true },
  { title: "", cell: (view) => <RemoveNetwork view={view} /> },
];

function NetworkDiagramView({ scope }: { scope: Scope }) {
  const { items, current, problem } = useWatch(
    (["networks", "nics", "public-ips", "security-groups", "instances"] as const).map((kind) => collection(kind, scope)),
  );
  const networks = [...items.values()].filter((item) => item.metadata.kind === "network") as unknown as Network[];
  const within = useWatch(networks.slice(0, 60).map((item) => `${item.metadata.ref}/subnets`));
  const all: ReadonlyMap<string, Resource> = new Map([...items, ...within.items]);
  const map = computeLayout(all, scope);
  const [chosen, choose] = useState("");
  const [protocol, setProtocol] = useState("tcp");
  const [port, setPort] = useState("22");
  const names = [...new Set(map.nodes.map((node) => node.name))].sort();
  const from = chosen || (names[0] ?? "");
  const others = names.filter((name) => name !== from).slice(0, MAX_TRACED);
  const connections = new Map<string, Connection>();
  if (names.includes(from) && (protocol === "icmp" || port)) {
    connections.set(INBOUND, { from: ANY_ADDRESS, to: from, protocol, port });
    connections.set(INTERNET, { from, to: ANY_ADDRESS, protocol, port });
    for (const to of others) connections.set(to, { from, to, protocol, port });
  }
  const { traces, failure } = useTraces(
    scope,
    connections,
    [...all.values()].map((item) => item.metadata.resourceVersion).join(),
  );
  const rows = [...connections.keys()].filter((name) => traces.has(name));
  const external = externalLabel(map, from);
  const isBridged = map.nodes.some((node) => node.name === from && node.isBridged);
  return (
    <>
      <ErrorNotice>{problem?.message}</ErrorNotice>
      {!current ? (
        <p class="waiting">{t.loading}</p>
      ) : !networks.length ? (
        <div class="empty">
          <p>{t.noNetworks}</p>
          <NewNetwork scope={scope} />
        </div>
      ) : (
        <>
          {names.length > 0 && (
            <div class="row tools" id="from">
              <Select label={t.from} value={from} onValue={choose} options={names} />
              <Select label={t.protocol} value={protocol} onValue={setProtocol} options={["tcp", "udp", "icmp"]} />
              {protocol !== "icmp" && <NumberField label={t.port} max={65535} value={port} onValue={setPort} />}
            </div>
          )}
          <ErrorNotice>{failure}</ErrorNotice>
          <Diagram map={map} from={from} traces={traces} onFrom={choose} />
          {rows.length > 0 && (
            <Table
              caption={t.connectivityOf(from)}
              rows={rows}
              keyOf={(name) => name}
              columns={[
                { title: t.from, cell: (name) => (name === INBOUND ? external : from) },
                { title: t.to, cell: (name) => (name === INBOUND ? from : name === INTERNET ? external : name) },
                { title: t.result, cell: (name) => <Outcome step={traces.get(name)!.steps.at(-1)!} /> },
                { title: t.reason, cell: (name) => reasonOf(traces.get(name)!.steps.at(-1)) },
              ]}
            />
          )}
          {rows.length > 0 && isBridged && <p class="note">{t.siteNetworkNote}</p>}
          {connections.size > 0 && <Commands snippets={traceSnippets(scope, [...connections.values()].slice(0, 3))} />}
          <Section title={t.checkAnyConnection}>
            <TraceForm scope={scope} />
          </Section>
          <Heading title={kindTitle("network")} action={<NewNetwork scope={scope} />} />
          <ResourceTable caption={kindTitle("network")} rows={networks} columns={columns()} />
        </>
      )}
    </>
  );
}

const reasonOf = (step: TraceStep | undefined) => <ApiMessage id={step?.messageId}>{step?.message}</ApiMessage>;
