// The page of a network: its CIDR blocks, its subnets and its route tables.

import { nameOf, resolve, siblings, type Scope } from "../../api/path";
import { bridgedTo } from "../../api/provider-networks";
import type { Network, Route, RoutingTable, Status, Subnet } from "../../api/resource";
import { useWatch } from "../../api/watch";
import { ErrorNotice } from "../../components/button";
import { actionsColumn } from "../../components/columns";
import { DetailFrame, detailPage, type DetailProps } from "../../components/detail-frame";
import { Fact } from "../../components/fact";
import { ago } from "../../components/format";
import { Table, type Column } from "../../components/listing";
import { KindAndLink } from "../../components/page-link";
import { State } from "../../components/state";
import { t } from "../../locales/routing";
import { ApiMessage } from "../../messages";
import { AddRoute, ChangeTarget, RemoveRoute } from "./edit-routes";
import { Subnets } from "./subnets";

export const NetworkDetail = detailPage("network", Content, (name) => t.networkNotFound(name));

function Content({ view, scope }: DetailProps<Network>) {
  const blocksOf = (version: "ipv4" | "ipv6") => {
    const blocks = [view.status.cidr, ...(view.status.additionalCidrs ?? [])].flatMap((cidr) => cidr[version] ?? []);
    return blocks.length > 0 && blocks.map((block) => <code key={block}>{block}</code>);
  };
  const provider = bridgedTo(view);
  const granted = [...(provider?.grant.addresses ?? []), ...(provider?.grant.automaticAddresses ?? [])];
  return (
    <DetailFrame view={view}>
      <dl class="facts">
        <Fact term="IPv4">{blocksOf("ipv4")}</Fact>
        <Fact term="IPv6">{blocksOf("ipv6")}</Fact>
        {provider && (
          <>
            <Fact term={t.providerNetwork}>{provider.name}</Fact>
            <Fact term={t.gateways}>{provider.gateways.join(", ")}</Fact>
            <Fact term={t.grantedAddresses}>{granted.join(", ")}</Fact>
          </>
        )}
        <Fact term={t.created}>{ago(view.metadata.createdAt)}</Fact>
      </dl>
      {provider ? <p class="note">{t.bridgedNote}</p> : <Contents view={view} scope={scope} />}
    </DetailFrame>
  );
}

function Contents({ view, scope }: { view: Network; scope: Scope }) {
  const network = view.metadata.ref;
  const { items, current, problem } = useWatch([`${network}/route-tables`, `${network}/subnets`]);
  const all = [...items.values()].sort((a, b) => (a.metadata.name < b.metadata.name ? -1 : 1));
  const inside = <R,>(name: string) => all.filter(({ metadata }) => siblings(metadata.ref) === `${network}/${name}`) as R[];
  const tables = inside<RoutingTable>("route-tables");
  const subnetsOf = ({ metadata }: RoutingTable) =>
    inside<Subnet>("subnets").filter(({ spec }) => nameOf(spec.routeTableRef.resource) === metadata.name);
  return (
    <>
      <ErrorNotice>{problem?.message}</ErrorNotice>
      {current && <Subnets network={view} tables={tables} subnets={inside<Subnet>("subnets")} />}
      {tables.map((table) => (
        <RouteTable key={table.metadata.ref} table={table} subnets={subnetsOf(table)} scope={scope} />
      ))}
      {tables.length ? (
        <p class="note">{t.routesNote}</p>
      ) : (
        !problem && <p class={current ? "empty" : "waiting"}>{current ? t.noRouteTables : t.loading}</p>
      )}
    </>
  );
}

type Row = Route & { status: Status };

function RouteTable({ table, subnets, scope }: { table: RoutingTable; subnets: Subnet[]; scope: Scope }) {
  const title = t.routeTable(table.metadata.name);
  const columns: Column<Row>[] = [
    { title: t.destination, cell: (route) => <code>{route.destinationCidrBlock}</code> },
    {
      title: t.target,
      cell: ({ targetRef }) =>
        targetRef.resource.includes("/") ? <KindAndLink to={resolve(targetRef, scope)} /> : <code>{targetRef.resource}</code>,
    },
    { title: t.state, cell: ({ status }) => <State view={{ metadata: table.metadata, spec: {}, status }} /> },
    actionsColumn((route) => (
      <div class="row end">
        <ChangeTarget view={table} route={route} scope={scope} />
        <RemoveRoute table={table} route={route} />
      </div>
    )),
  ];
  return (
    <>
      <div class="row">
        <div>
          <h2>{title}</h2>
          <small>{t.labelled(t.subnets, subnets.map(({ metadata }) => metadata.name).join(", ") || t.none)}</small>
        </div>
        <span class="end">
          <AddRoute table={table} scope={scope} />
        </span>
      </div>
      <Table
        caption={title}
        rows={table.spec.routes.map((route, position) => ({ ...route, status: table.status.routes?.[position] ?? table.status }))}
        keyOf={(route) => route.destinationCidrBlock}
        columns={columns}
        remark={explainRoute}
      />
    </>
  );
}

const explainRoute = ({ status: { state, conditions } }: Row) =>
  conditions[0]?.message && (
    <p class={`notice ${state === "error" ? "bad" : "busy"}`} role="status">
      <ApiMessage id={conditions[0].messageId}>{conditions[0].message}</ApiMessage>
    </p>
  );
