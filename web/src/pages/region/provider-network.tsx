// The routing settings and the grants of a provider network, below the facts of its derived page.

import type { ProviderNetwork, ProviderNetworkGrant } from "../../api/resource";
import { Fact } from "../../components/fact";
import { Table, type Column } from "../../components/listing";
import { listUrl } from "../../components/page-link";
import { Section } from "../../components/section";
import { Chips } from "../../components/values";
import { withCommonText } from "../../locales";
import { en, fr } from "../../locales/provider-networks";

const t = withCommonText({ en, fr });

const PERMISSIONS = ["customMacAddresses", "anyAddress", "dhcpServers"] as const;

const addressList = (addresses: string[] | undefined) => (addresses?.length ? <Chips texts={addresses} /> : "–");

function permissionsOf(grant: ProviderNetworkGrant) {
  const granted = PERMISSIONS.filter((name) => grant[name]);
  return granted.length ? granted.map((name) => <div key={name}>{t.grantPermissions[name]}</div>) : "–";
}

export function ProviderNetworkPanels({ view: { spec } }: { view: ProviderNetwork }) {
  const columns: Column<ProviderNetworkGrant>[] = [
    { title: t.tenant, cell: ({ tenant }) => <a href={`${listUrl("tenant", {})}/${tenant}`}>{tenant}</a> },
    { title: t.requestableAddresses, cell: (grant) => addressList(grant.addresses) },
    { title: t.automaticAddresses, cell: (grant) => addressList(grant.automaticAddresses) },
    { title: t.extraPermissions, cell: permissionsOf },
  ];
  return (
    <>
      <dl class="facts">
        <Fact term={t.gateways}>{spec.gateways?.join(", ") || "–"}</Fact>
        <Fact term={t.resolvers}>{spec.resolvers?.join(", ") || "–"}</Fact>
        <Fact term={t.guestAddressing}>{spec.dhcp ? t.siteDhcp : t.staticAddresses}</Fact>
      </dl>
      <Section title={t.grants}>
        <Table caption={t.grants} rows={spec.grants ?? []} keyOf={({ tenant }) => tenant} columns={columns} empty={t.noGrants} />
      </Section>
    </>
  );
}
