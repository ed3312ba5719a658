// Deletes an instance with the parts that the user selects. The server's dry run decides which parts are offered, and which must be kept.

import { useState } from "preact/hooks";
import type { Instance, PlannedChange } from "../../api/resource";
import { useResource } from "../../api/watch";
import { ErrorNotice } from "../../components/button";
import { useRequired } from "../../components/dialog";
import { dialog } from "../../components/opening";
import { DeleteWithParts, ResourceName, effectOf, type Preview } from "../../components/workflow";
import { t } from "../../locales/tenant";
import { deleteEquivalents, deleteRequest, nicsOf, separateVolumes, volumesOf } from "./actions";

export const Delete = dialog(({ view: opened, onDone }: { view: Instance; onDone: () => void }) => {
  const { name, ref } = opened.metadata;
  const [ticks, setTicks] = useState<Record<string, boolean>>({});
  /** The volumes that the instance owned when the dialog was opened. Any other is kept by default, even if it is attached later. */
  const { value: owned, problem } = useRequired(async () => {
    const separate = await separateVolumes(opened);
    return volumesOf(opened).filter((volume) => !separate.includes(volume));
  });
  const view = useResource<Instance>(ref).view ?? opened;
  const volumes = volumesOf(view);
  const isSeparate = (part: string) => volumes.includes(part) && !owned?.includes(part);
  const isTicked = (part: string) => ticks[part] ?? !isSeparate(part);
  const keep = [...new Set([...volumes, ...Object.keys(ticks)])].filter((part) => !isTicked(part));

  const renderPart = (part: string, change: PlannedChange | undefined, isLoading: boolean) => {
    const mustKeep = change?.action === "keep" && change.reason !== "requested";
    // The server deletes the new boot volume of an unfinished rebuild even if asked to keep it.
    const mustDelete = !isLoading && change?.action === "delete" && !isTicked(part);
    const shown = change?.reason === "requested" && isSeparate(part) ? { ...change, reason: "not-owned" as const } : change;
    return (
      <li key={part}>
        <label class="check">
          <input
            type="checkbox"
            checked={mustDelete || (isTicked(part) && !mustKeep)}
            disabled={mustKeep || mustDelete}
            onChange={() => setTicks({ ...ticks, [part]: !isTicked(part) })}
          />
          <ResourceName urn={part} />
          {shown && <small>{effectOf(shown)}</small>}
        </label>
      </li>
    );
  };
  const renderPlan = ({ plan, isLoading }: Preview) => {
    const changes = plan?.changes.filter((change) => change.ref !== ref && ["delete", "keep"].includes(change.action));
    // Without a plan, list the volumes, NICs and earlier choices: changing them may resolve the refusal.
    const parts = new Set([...volumes, ...(changes?.map((change) => change.ref) ?? [...nicsOf(view), ...Object.keys(ticks)])]);
    return (
      <ul class="plain" aria-label={t.plannedChanges}>
        {owned &&
          [...parts].sort().map((part) =>
            renderPart(
              part,
              changes?.find((change) => change.ref === part),
              isLoading,
            ),
          )}
      </ul>
    );
  };
  return (
    <DeleteWithParts
      view={view}
      kind="danger"
      typed={name}
      disabledReason={problem}
      request={owned && deleteRequest(view, keep)}
      equivalents={(plan) => deleteEquivalents(view, plan)}
      renderPlan={renderPlan}
      onDone={onDone}
    >
      <p>{t.deleteInstanceHint}</p>
      <ErrorNotice>{problem}</ErrorNotice>
    </DeleteWithParts>
  );
});
