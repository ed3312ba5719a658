// Public addresses that tenants may be given.

import { useState } from "preact/hooks";
import { create, creation } from "../../api/call";
import type { AddressPool } from "../../api/region";
import { Asks } from "../../parts/action";
import { applied, terraform } from "../../parts/commands";
import { Lines, Name } from "../../parts/field";
import { Listing } from "../../parts/listing";
import { Deletes, Named } from "../../parts/resource";
import { t } from "../../words";

const POOLS = "rempart.catalogue/v1/address-pools";

export function Pools() {
  return (
    <>
      <h1>{t.nav.pools}</h1>
      <Listing<AddressPool>
        collection={POOLS}
        caption={t.nav.pools}
        empty={<p>{t.noPools}</p>}
        columns={[
          {
            title: t.name,
            cell: (view) => <Named view={view} />,
          },
          { title: t.blocks, cell: ({ spec }) => spec.blocks.map((block) => [<code key={block}>{block}</code>, " "]) },
          {
            title: "",
            cell: (view) => (
              <Deletes view={view} kind="address-pool">
                {t.poolMustBeFree}
              </Deletes>
            ),
          },
        ]}
      >
        <NewPool />
      </Listing>
    </>
  );
}

function NewPool() {
  const [name, setName] = useState("");
  const [blocks, setBlocks] = useState("");
  const ref = `${POOLS}/${name}`;
  const body = { spec: { blocks: blocks.split(/[\s,;]+/).filter(Boolean) } };
  return (
    <Asks
      label={t.newPool}
      kind="main"
      title={t.newPool}
      confirm={t.create}
      forms={{
        rempart: applied("address-pool", ref, body),
        requests: [creation(ref, body)],
        terraform: terraform("address_pool", ref, body),
      }}
      task={() => create(ref, body)}
    >
      <Name label={t.name} value={name} onValue={setName} />
      <Lines label={t.blocks} value={blocks} onValue={setBlocks} placeholder="203.0.113.0/24" hint={t.blocksHint} />
    </Asks>
  );
}
