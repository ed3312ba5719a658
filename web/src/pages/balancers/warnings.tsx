// The warnings that the workflow `configure` has about a load balancer as it is, such as a member whose security groups block the proxy.

import { useEffect, useState } from "preact/hooks";
import { checkPermission, writePermission } from "../../api/dry-run";
import type { NetworkLoadBalancer } from "../../api/resource";
import { useTick } from "../../api/tick";
import { planWorkflow, workflowRequest } from "../../api/workflow";
import { Warnings } from "../../components/workflow";

/** Plans an empty change, because the status does not have these warnings. Only a user who may change the balancer can do so. */
async function warningsOf(ref: string): Promise<string[] | undefined> {
  const refusal = await checkPermission(writePermission(ref));
  return refusal ? undefined : (await planWorkflow(workflowRequest(ref, "configure", {}))).warnings;
}

export function CurrentWarnings({ view: { metadata } }: { view: NetworkLoadBalancer }) {
  const [warnings, setWarnings] = useState<string[]>();
  // The warnings also depend on other resources, so they are polled.
  const tick = useTick();
  useEffect(() => {
    let stale = false;
    void warningsOf(metadata.ref)
      .catch(() => undefined)
      .then((found) => stale || setWarnings(found));
    return () => void (stale = true);
  }, [metadata.ref, tick]);
  return <Warnings warnings={warnings} />;
}
