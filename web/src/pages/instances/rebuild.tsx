// Reinstalls an instance on a new boot volume.

import { useState } from "preact/hooks";
import { writePermission } from "../../api/dry-run";
import { useLoaded } from "../../api/poll";
import type { Instance } from "../../api/resource";
import { workflowRequest } from "../../api/workflow";
import { cliIn, flag } from "../../components/commands";
import { Select, TextArea, type Binding } from "../../components/field";
import { deletionBlocker } from "../../components/resource";
import { WorkflowButton } from "../../components/workflow";
import { t } from "../../locales/tenant";
import { isIso } from "../images/card";
import { imageName, listImages } from "./catalogue";
import { isWindows } from "./hardware";
import { KeyFields, NO_KEYS, keyFlags, keyOptions, privateKeyError } from "./keys";
import { imageArgument } from "./launch";

export function Rebuild({ view }: { view: Instance }) {
  const { name, ref, tenant = "" } = view.metadata;
  const [image, setImage] = useState("");
  const [keys, setKeys] = useState(NO_KEYS);
  const [userData, setUserData] = useState("");
  const body = { ...(image && { image }), ...keyOptions(keys), ...(userData && { userData }) };
  const keyError = privateKeyError(keys.pasted);
  const flags = [flag("--image", imageArgument(image)), ...keyFlags(body), userData !== "" && "--user-data=user-data"];
  return (
    <WorkflowButton
      label={t.rebuild}
      blocked={deletionBlocker(view)}
      title={t.rebuildTitle(name)}
      danger
      typed={name}
      requires={writePermission(ref)}
      disabledReason={keyError}
      request={keyError ? undefined : workflowRequest(ref, "rebuild", body)}
      equivalents={() => ({ rempart: cliIn(view.metadata, "rebuild", name, ...flags) })}
      onOpen={() => (setImage(""), setKeys(NO_KEYS), setUserData(""))}
    >
      <p>{t.rebuildHint}</p>
      <ImageSelect tenant={tenant} value={image} onValue={setImage} />
      <details>
        <summary>{t.advancedOptions}</summary>
        <div class="columns">
          <div>
            <p>{t.rebuildLoginHint}</p>
            <KeyFields tenant={tenant} hint={isWindows(view) ? t.windowsKeysHint : t.sshKeysHint} value={keys} onValue={setKeys} />
            <TextArea
              label={t.userData}
              value={userData}
              onValue={setUserData}
              placeholder="#cloud-config"
              hint={isWindows(view) ? t.windowsUserDataHint : t.userDataHint}
            />
          </div>
        </div>
      </details>
    </WorkflowButton>
  );
}

function ImageSelect({ tenant, ...field }: Binding & { tenant: string }) {
  const images = useLoaded(() => listImages(tenant), []) ?? [];
  const isoNames = images.filter(isIso).map((image) => imageName(image, images));
  const diskNames = images.filter((image) => !isIso(image)).map((image) => imageName(image, images));
  return (
    <Select
      {...field}
      label={t.image}
      hint={isoNames.includes(field.value) && t.bootSourceHints.iso}
      empty={t.currentImage}
      options={[...diskNames, ...isoNames.map((name) => [name, `${name} (ISO)`] as const)]}
    />
  );
}
