// Rescue mode, in which an instance boots an ISO image instead of its own system.

import { useState } from "preact/hooks";
import type { Instance } from "../../api/resource";
import { workflowRequest } from "../../api/workflow";
import { ErrorNotice } from "../../components/button";
import { cliIn, flag } from "../../components/commands";
import { useRequired } from "../../components/dialog";
import { Select } from "../../components/field";
import { dialog } from "../../components/opening";
import { WorkflowButton } from "../../components/workflow";
import { t } from "../../locales/tenant";
import { uploadBlocker } from "./actions";
import { listIsoNames } from "./catalogue";
import { NoIsoImages } from "./images";
import { KeyFields, NO_KEYS, keyFlags, keyOptions, privateKeyError } from "./keys";
import { imageArgument } from "./launch";
import { ShutdownHint } from "./shutdown";

/** The names of the default image. No other image is preselected, because an unattended installer could erase the volumes. */
const DEFAULT_IMAGES = ["rescue", "public/rescue"];

export const Rescue = dialog(({ view }: { view: Instance }) => {
  const { name, ref, tenant = "" } = view.metadata;
  const { value: names, problem } = useRequired(() => listIsoNames(tenant));
  const [chosen, setChosen] = useState("");
  const [keys, setKeys] = useState(NO_KEYS);
  const defaultImage = DEFAULT_IMAGES.find((item) => names?.includes(item));
  const image = chosen || defaultImage || "";
  const body = { image, ...keyOptions(keys) };
  const flags = [flag("--image", imageArgument(image)), ...keyFlags(body)];
  const isEmpty = names?.length === 0;
  const inputError = image ? privateKeyError(keys.pasted) : t.chooseIsoImage;
  return (
    <WorkflowButton
      view={view}
      label={t.rescue}
      title={t.rescueTitle(name)}
      confirm={t.enterRescue}
      blocked={uploadBlocker(view)}
      disabledReason={isEmpty ? t.noIsoImages : (problem ?? inputError)}
      request={inputError ? undefined : workflowRequest(ref, "rescue", body)}
      equivalents={() => ({ rempart: cliIn(view.metadata, "rescue", name, ...flags) })}
    >
      <p>{t.rescueHint}</p>
      <ShutdownHint view={view} />
      <ErrorNotice>{problem}</ErrorNotice>
      {names && !defaultImage && <p class="notice">{t.noRescueImage}</p>}
      {isEmpty ? (
        <NoIsoImages tenant={tenant} />
      ) : (
        <>
          <Select
            label={t.bootSources.iso}
            empty={defaultImage ? "" : t.chooseIsoImage}
            options={names ?? []}
            value={image}
            onValue={setChosen}
          />
          <KeyFields tenant={tenant} hint={t.rescueKeysHint} value={keys} onValue={setKeys} />
        </>
      )}
    </WorkflowButton>
  );
});

/** Returns whether the server's explanation would only repeat `RescueNotice`. */
export const onlyReportsRescue = ({ metadata, status }: Instance) =>
  status?.state === "active" && status.conditions?.[0]?.reason === "RescueMode" && !metadata.deletedAt;

/** Renders nothing unless the instance is in rescue mode. */
export function RescueNotice({ view }: { view: Instance }) {
  const { name, ref, deletedAt } = view.metadata;
  const rescue = view.status?.rescue;
  if (!rescue || deletedAt) return null;
  return (
    <div class="notice busy">
      <p role="status">
        <b>{rescue.pending ? t.rescuePending : t.rescueNotice}</b> {t.rescueNoticeHint(rescue.image)}
      </p>
      <WorkflowButton
        view={view}
        label={t.leaveRescue}
        request={workflowRequest(ref, "unrescue", {})}
        equivalents={() => ({ rempart: cliIn(view.metadata, "unrescue", name) })}
      >
        <p>{t.leaveRescueHint}</p>
        <ShutdownHint view={view} />
      </WorkflowButton>
    </div>
  );
}
