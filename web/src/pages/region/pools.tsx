// Address pools, from which public IPs are allocated.

import { useState } from "preact/hooks";
import type { AddressPool } from "../../api/resource";
import { deleteColumn, nameColumn } from "../../components/columns";
import { CreateButton } from "../../components/create-button";
import { asList, asText } from "../../components/draft";
import { TextArea, NameField } from "../../components/field";
import { ListFrame } from "../../components/list-frame";
import { dialog } from "../../components/opening";
import { t } from "../../locales/region";

const POOLS = "rempart.catalogue/v1/address-pools";

export function Pools() {
  return (
    <ListFrame<AddressPool>
      kind="address-pool"
      empty={t.noAddressPools}
      columns={[
        nameColumn(),
        { title: t.blocks, cell: ({ spec }) => spec.blocks.map((block) => [<code key={block}>{block}</code>, " "]) },
        deleteColumn(t.deleteAddressPoolHint),
      ]}
    >
      <NewPool />
    </ListFrame>
  );
}

const NewPool = dialog(() => {
  const [name, setName] = useState("");
  const [blocks, setBlocks] = useState("");
  const ref = `${POOLS}/${name || "public"}`;
  const body = { spec: { blocks: blocks.split(/[\s,;]+/).filter(Boolean) } };
  return (
    <CreateButton
      label={t.createAddressPool}
      kind="main"
      resource={{ ref, body }}
      read={(name, spec) => (setName(name), setBlocks(asList(spec.blocks).map(asText).join("\n")))}
    >
      <NameField value={name} onValue={setName} />
      <TextArea label={t.blocks} value={blocks} onValue={setBlocks} placeholder="203.0.113.0/24" hint={t.blocksHint} />
    </CreateButton>
  );
});
