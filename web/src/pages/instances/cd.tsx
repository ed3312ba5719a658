// The buttons that attach, change and eject the CD of an instance.

import { useState } from "preact/hooks";
import { writePermission } from "../../api/dry-run";
import { managerOf } from "../../api/managed";
import type { Instance } from "../../api/resource";
import { workflowRequest } from "../../api/workflow";
import { RequestButton } from "../../components/action-buttons";
import { ErrorNotice, type ButtonProps } from "../../components/button";
import { cliIn } from "../../components/commands";
import { useTask } from "../../components/dialog";
import { Select } from "../../components/field";
import { WorkflowButton } from "../../components/workflow";
import { t } from "../../locales/tenant";
import { listIsoNames } from "./catalogue";
import { NoIsoImages } from "./images";
import { imageArgument } from "./launch";

/** Returns the image in the drive: an empty text for an empty drive, and `undefined` without a drive. */
export const cdOf = (view: Instance) => view.extensions?.["rempart.compute/cd"];

type Props = { view: Instance } & Pick<ButtonProps, "kind">;

export const CdButtons = (props: Props) =>
  managerOf(props.view) || props.view.status?.rescue ? null : (
    <>
      <AttachCd {...props} /> {cdOf(props.view) && <EjectCd {...props} />}
    </>
  );

function AttachCd({ view, kind }: Props) {
  const { name, ref, tenant = "" } = view.metadata;
  const [names, setNames] = useState<string[]>();
  const [chosen, setChosen] = useState<string>();
  const { problem, run } = useTask();
  const load = () => listIsoNames(tenant).then(setNames);
  const image = chosen ?? names?.[0];
  const isEmpty = names?.length === 0;
  return (
    <WorkflowButton
      label={cdOf(view) ? t.changeCd : t.attachCd}
      kind={kind}
      confirm={t.confirmAttachCd}
      requires={writePermission(ref)}
      disabledReason={isEmpty ? t.noIsoImages : problem}
      request={image ? workflowRequest(ref, "attach-cd", { image }) : undefined}
      equivalents={() => ({ rempart: cliIn(view.metadata, "cd", "attach", name, imageArgument(image)) })}
      renderPlan={() => null}
      onOpen={() => (setChosen(undefined), void run(load))}
    >
      <ErrorNotice>{problem}</ErrorNotice>
      {isEmpty ? (
        <NoIsoImages tenant={tenant} />
      ) : (
        <Select label={t.bootSources.iso} options={names ?? []} value={image ?? ""} onValue={setChosen} />
      )}
    </WorkflowButton>
  );
}

const EjectCd = ({ view, kind }: Props) => (
  <RequestButton
    label={t.ejectCd}
    kind={kind}
    requires={writePermission(view.metadata.ref)}
    request={workflowRequest(view.metadata.ref, "eject-cd", {})}
    rempart={cliIn(view.metadata, "cd", "eject", view.metadata.name)}
  >
    <p>{t.ejectCdHint(cdOf(view) ?? "")}</p>
  </RequestButton>
);
