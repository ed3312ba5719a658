// Starting, stopping, restarting and deleting a machine: from its row and from its page alike.

import { useEffect, useState } from "preact/hooks";
import { nameOf } from "../../api/path";
import type { Instance, Resource } from "../../api/resource";
import { Asks, useTask } from "../../parts/action";
import { Button, Refused } from "../../parts/button";
import { command, deleted } from "../../parts/commands";
import { t } from "../../words";
import { at, belongings, forms, order, removeAll, toOrder, whyNot } from "./deeds";

export function Start({ view }: { view: Instance }) {
  const { busy, problem, run } = useTask();
  return (
    <>
      <Button
        busy={busy}
        need={toOrder("start", view)}
        why={whyNot("start", view)}
        onClick={() => void run(() => order("start", view))}
      >
        {t.deeds.start}
      </Button>
      <Refused>{problem}</Refused>
    </>
  );
}

/** What interrupts whoever uses the machine asks first. */
export function Interrupts({ deed, view }: { deed: "stop" | "restart"; view: Instance }) {
  const { name } = view.metadata;
  return (
    <Asks
      label={t.deeds[deed]}
      blocked={whyNot(deed, view)}
      title={t.askPower[deed](name)}
      confirm={t.deeds[deed]}
      forms={forms(deed, view)}
      task={() => order(deed, view)}
    >
      <p>{t.powerMeans[deed]}</p>
    </Asks>
  );
}

export function Delete({ view, onDone }: { view: Instance; onDone: () => void }) {
  const [parts, setParts] = useState<Resource[]>();
  const [kept, setKept] = useState<ReadonlySet<string>>(new Set());
  const { name, ref, resourceVersion } = view.metadata;
  useEffect(() => void belongings(view).then(setParts, () => setParts([])), [ref, resourceVersion]);
  const going = (parts ?? []).map((part) => part.metadata).filter((part) => !kept.has(part.ref));
  const refs = going.map((part) => part.ref);
  const toggle = (part: string) => {
    const next = new Set(kept);
    if (!next.delete(part)) next.add(part);
    setKept(next);
  };
  return (
    <Asks
      label={t.delete}
      kind="danger"
      blocked={view.metadata.deletedAt ? t.why.deleting : false}
      title={t.askDelete(name)}
      confirm={t.delete}
      danger
      typed={name}
      why={parts ? undefined : t.loading}
      forms={{
        ...deleted(view.metadata, ...going),
        ...(!kept.size && { rempart: command("rempart", "remove", name, ...at(view.metadata)) }),
      }}
      task={() => removeAll(view, refs)}
      onDone={onDone}
    >
      <p>{t.goesWithIt}</p>
      <ul class="plain">
        {(parts ?? []).map(({ metadata }) => (
          <li key={metadata.ref}>
            <label class="check">
              <input type="checkbox" checked={!kept.has(metadata.ref)} onChange={() => toggle(metadata.ref)} />
              <span>
                {t.kinds[metadata.kind as keyof typeof t.kinds] ?? metadata.kind} <b>{nameOf(metadata.ref)}</b>
              </span>
            </label>
          </li>
        ))}
      </ul>
    </Asks>
  );
}
