// The buttons that attach, change and eject the CDs of an instance.

import { useState } from "preact/hooks";
import { managerOf } from "../../api/managed";
import type { Instance } from "../../api/resource";
import { workflowRequest } from "../../api/workflow";
import { RequestButton } from "../../components/action-buttons";
import { ErrorNotice, type ButtonProps } from "../../components/button";
import { cliIn } from "../../components/commands";
import { useRequired } from "../../components/dialog";
import { Select } from "../../components/field";
import { dialog } from "../../components/opening";
import { WorkflowButton } from "../../components/workflow";
import { t } from "../../locales/tenant";
import { listIsoNames } from "./catalogue";
import { isWindows } from "./hardware";
import { NoIsoImages } from "./images";
import { imageArgument } from "./launch";

/** Returns the image in the drive: an empty text for an empty drive, and `undefined` without a drive. */
export const cdOf = (view: Instance, drivers = false) =>
  view.extensions?.[drivers ? "rempart.compute/driver-cd" : "rempart.compute/cd"];

export const hasDriverDrive = (view: Instance) => isWindows(view) || cdOf(view, true) !== undefined;

/** The images to preselect for the driver CD, in order of preference. */
const DRIVER_IMAGES = ["virtio-drivers", "public/virtio-drivers"];

/** `drivers` selects the second drive, which holds the driver CD. */
type Props = { view: Instance; drivers?: true } & Pick<ButtonProps, "kind">;

export const CdButtons = (props: Props) =>
  managerOf(props.view) || props.view.status?.rescue ? null : (
    <>
      <AttachCd {...props} /> {cdOf(props.view, props.drivers) && <EjectCd {...props} />}
    </>
  );

const AttachCd = dialog(({ view, kind, drivers }: Props) => {
  const { name, ref, tenant = "" } = view.metadata;
  const { value: names, problem } = useRequired(() => listIsoNames(tenant));
  const [chosen, setChosen] = useState<string>();
  const [attach, change] = drivers ? [t.attachDriverCd, t.changeDriverCd] : [t.attachCd, t.changeCd];
  const image = chosen ?? DRIVER_IMAGES.find((item) => drivers && names?.includes(item)) ?? names?.[0];
  const isEmpty = names?.length === 0;
  return (
    <WorkflowButton
      view={view}
      label={cdOf(view, drivers) ? change : attach}
      kind={kind}
      confirm={t.confirmAttachCd}
      disabledReason={isEmpty ? t.noIsoImages : problem}
      request={image ? workflowRequest(ref, "attach-cd", { image, ...(drivers && { drivers }) }) : undefined}
      equivalents={() => ({ rempart: cliIn(view.metadata, "cd", "attach", name, imageArgument(image), drivers && "--drivers") })}
      renderPlan={() => null}
    >
      <ErrorNotice>{problem}</ErrorNotice>
      {isEmpty ? (
        <NoIsoImages tenant={tenant} />
      ) : (
        <Select label={t.bootSources.iso} options={names ?? []} value={image ?? ""} onValue={setChosen} />
      )}
    </WorkflowButton>
  );
});

const EjectCd = ({ view, kind, drivers }: Props) => (
  <RequestButton
    view={view}
    label={drivers ? t.ejectDriverCd : t.ejectCd}
    kind={kind}
    request={workflowRequest(view.metadata.ref, "eject-cd", drivers ? { drivers } : {})}
    rempart={cliIn(view.metadata, "cd", "eject", view.metadata.name, drivers && "--drivers")}
  >
    <p>{t.ejectCdHint(cdOf(view, drivers) ?? "")}</p>
  </RequestButton>
);
