// Admits a load balancer to its members: the form field, and the action for members that drop its connections.

import { useState } from "preact/hooks";
import { writePermission } from "../../api/dry-run";
import type { NetworkLoadBalancer, Plan } from "../../api/resource";
import { planWorkflow, runWorkflow, workflowRequest } from "../../api/workflow";
import { Button, ErrorNotice } from "../../components/button";
import { confirmRequest } from "../../components/confirmation";
import { useTask } from "../../components/dialog";
import { Checkbox } from "../../components/field";
import { Warnings } from "../../components/warnings";
import { t } from "../../locales/balancers";

export const AdmitField = (field: { checked: boolean; onValue: (checked: boolean) => void }) => (
  <Checkbox {...field} label={t.admit} hint={t.admitHint} />
);

/** Acts on the first click, unless the plan has warnings. */
export function AdmitButton({ view }: { view: NetworkLoadBalancer }) {
  const { busy, problem, run } = useTask();
  const [unconfirmed, setUnconfirmed] = useState<Plan>();
  const request = workflowRequest(view.metadata.ref, "configure", { admit: true });
  const admit = async () => {
    const plan = unconfirmed ?? (await planWorkflow(request));
    if (!unconfirmed && plan.warnings?.length) return setUnconfirmed(plan);
    setUnconfirmed(undefined);
    await runWorkflow(request, plan);
    confirmRequest(request);
  };
  return (
    <>
      <Warnings warnings={unconfirmed?.warnings} />
      <div class="row">
        <Button kind="main" busy={busy} requires={writePermission(view.metadata.ref)} onClick={() => void run(admit)}>
          {unconfirmed ? t.continueAnyway : t.admitNow}
        </Button>
        <small>{t.admitHint}</small>
      </div>
      <ErrorNotice>{problem}</ErrorNotice>
    </>
  );
}
