// Reinstalls an instance on a new boot volume.

import { useLoaded } from "../../api/poll";
import type { Instance } from "../../api/resource";
import { workflowRequest } from "../../api/workflow";
import { cliIn, flag } from "../../components/commands";
import { Select, TextArea, useForm, type Binding } from "../../components/field";
import { dialog } from "../../components/opening";
import { deletionBlocker } from "../../components/resource";
import { WorkflowButton } from "../../components/workflow";
import { t } from "../../locales/tenant";
import { isIso } from "../images/card";
import { imageName, listImages } from "./catalogue";
import { isWindows } from "./hardware";
import { KeyFields, NO_KEYS, keyFlags, keyOptions, privateKeyError } from "./keys";
import { imageArgument } from "./launch";
import { ShutdownHint } from "./shutdown";

export const Rebuild = dialog(({ view }: { view: Instance }) => {
  const { name, ref, tenant = "" } = view.metadata;
  const { form, bind } = useForm({ image: "", keys: NO_KEYS, userData: "" });
  const { image, keys, userData } = form;
  const body = { ...(image && { image }), ...keyOptions(keys), ...(userData && { userData }) };
  const keyError = privateKeyError(keys.pasted);
  const flags = [flag("--image", imageArgument(image)), ...keyFlags(body), userData !== "" && "--user-data=user-data"];
  return (
    <WorkflowButton
      view={view}
      label={t.rebuild}
      blocked={deletionBlocker(view)}
      title={t.rebuildTitle(name)}
      danger
      typed={name}
      disabledReason={keyError}
      request={keyError ? undefined : workflowRequest(ref, "rebuild", body)}
      equivalents={() => ({ rempart: cliIn(view.metadata, "rebuild", name, ...flags) })}
    >
      <p>{t.rebuildHint}</p>
      <ShutdownHint view={view} />
      <ImageSelect tenant={tenant} {...bind("image")} />
      <details>
        <summary>{t.advancedOptions}</summary>
        <div class="columns">
          <div>
            <p>{t.rebuildLoginHint}</p>
            <KeyFields tenant={tenant} hint={isWindows(view) ? t.windowsKeysHint : t.sshKeysHint} {...bind("keys")} />
            <TextArea
              label={t.userData}
              {...bind("userData")}
              placeholder="#cloud-config"
              hint={isWindows(view) ? t.windowsUserDataHint : t.userDataHint}
            />
          </div>
        </div>
      </details>
    </WorkflowButton>
  );
});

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
