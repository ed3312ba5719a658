// The subnets of a network.

import type { Network, RoutingTable, Subnet } from "../../api/resource";
import { actionsColumn, nameColumn, stateColumn } from "../../components/columns";
import { CreateButton } from "../../components/create-button";
import { asText } from "../../components/draft";
import { LiteralField, NameField, Select, useForm } from "../../components/field";
import { number } from "../../components/format";
import { ResourceTable, type Column } from "../../components/listing";
import { dialog } from "../../components/opening";
import { DeleteButton } from "../../components/resource";
import { Section } from "../../components/section";
import { t } from "../../locales/routing";
import { usableAddresses } from "./subnet-size";

interface Props {
  network: Network;
  tables: readonly RoutingTable[];
}

const prefixOf = (block: string | undefined) => Number(block?.split("/")[1]);

export function Subnets({ subnets, ...props }: Props & { subnets: Subnet[] }) {
  const columns: Column<Subnet>[] = [
    nameColumn(),
    stateColumn(),
    { title: "IPv4", cell: ({ status }) => <code>{status?.cidr?.ipv4 ?? "–"}</code> },
    { title: t.usableAddresses, number: true, cell: ({ status }) => (status?.cidr?.ipv4 ? number(usableAddresses(prefixOf(status.cidr.ipv4))) : "–") },
    { title: "IPv6", cell: ({ status }) => <code>{status?.cidr?.ipv6 ?? "–"}</code>, wide: true },
    actionsColumn((view) => <DeleteButton view={view} hint={t.deleteSubnetHint} />),
  ];
  return (
    <Section title={t.subnets} action={<AddSubnet {...props} />}>
      {subnets.length > 0 && <ResourceTable caption={t.subnets} rows={subnets} columns={columns} />}
    </Section>
  );
}

const AddSubnet = dialog(({ network, tables }: Props) => {
  const { ipv4, ipv6 } = network.status.cidr;
  const tableNames = tables.map(({ metadata }) => metadata.name);
  const { form, set, bind } = useForm({ name: "", block: "", table: tableNames[0] ?? "" });
  // An address of zeroes lets the server choose a free block of that size.
  const prefix = Math.min(Math.max(prefixOf(ipv4) + 2, 20), 29);
  const automatic = `0.0.0.0/${prefix}`;
  const cidr = { ...(ipv4 && { ipv4: form.block.trim() || automatic }), ...(prefixOf(ipv6) < 64 && { ipv6: "::/64" }) };
  const spec = { cidr, routeTableRef: { resource: `route-tables/${form.table}` }, zone: "" };
  return (
    <CreateButton
      label={t.addSubnet}
      blocked={!tables.length && t.noRouteTables}
      resource={{ ref: `${network.metadata.ref}/subnets/${form.name || "back"}`, body: { spec } }}
      read={(name, written) => {
        const { cidr, routeTableRef } = written as Partial<Subnet["spec"]>;
        const block = asText(cidr?.ipv4);
        set({ name, block: block === automatic ? "" : block, table: asText(routeTableRef?.resource).replace(/^.*\//, "") });
      }}
    >
      <NameField {...bind("name")} />
      {ipv4 && (
        <LiteralField label={t.subnetBlock} placeholder={t.automatic} hint={t.subnetBlockHint(ipv4, number(usableAddresses(prefix)))} {...bind("block")} />
      )}
      <Select label={t.subnetRouteTable} options={tableNames} {...bind("table")} />
    </CreateButton>
  );
});
