// Making and removing networks.

import { useEffect, useState } from "preact/hooks";
import { creation } from "../../api/call";
import type { Place } from "../../api/path";
import type { Network } from "../../api/resource";
import { Asks } from "../../parts/action";
import { command, terraformInOrder } from "../../parts/commands";
import { Name } from "../../parts/field";
import { Deletes } from "../../parts/resource";
import { t } from "../../words";
import { make, networkParts, removeNetwork, type Made, type Step } from "./parts";

export function NewNetwork({ place }: { place: Place }) {
  const [name, setName] = useState("");
  const [steps, setSteps] = useState<Step[]>([]);
  const [made] = useState<Made>(() => new Map());
  // The network itself has to be new.
  const task = async () => {
    const [network, ...parts] = await networkParts(place, name);
    await make([{ ...network!, shared: false }, ...parts], made);
    made.clear();
  };
  useEffect(() => {
    let stale = false;
    if (name)
      void networkParts(place, name).then(
        (steps) => stale || setSteps(steps),
        () => {},
      );
    return () => void (stale = true);
  }, [name]);
  return (
    <Asks
      label={t.newNetwork}
      title={t.newNetwork}
      confirm={t.create}
      forms={{
        rempart: command("rempart", "create", "network", name || "back", "-t", place.tenant, "-w", place.workspace),
        requests: steps.map(({ ref, body }) => creation(ref, body)),
        terraform: terraformInOrder(steps),
      }}
      task={task}
    >
      <Name label={t.name} value={name} onValue={setName} hint={t.newNetworkHint} />
    </Asks>
  );
}

export function RemoveNetwork({ view }: { view: Network }) {
  const { ref, deletedAt } = view.metadata;
  return (
    <Deletes view={view} kind="network" blocked={deletedAt ? t.why.deleting : false} task={() => removeNetwork(ref)}>
      {t.networkMustBeFree}
    </Deletes>
  );
}
