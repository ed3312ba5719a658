// Changes the size of an instance. The server shuts a running guest down and starts it again.

import { useState } from "preact/hooks";
import { find, listFirst } from "../../api/call";
import { actionPath, nameOf, skusOf } from "../../api/path";
import { useLoaded } from "../../api/poll";
import type { Instance, Sku, Usages } from "../../api/resource";
import { workflowRequest } from "../../api/workflow";
import { RequestButton } from "../../components/action-buttons";
import { cliIn } from "../../components/commands";
import type { Binding } from "../../components/field";
import { dialog } from "../../components/opening";
import { t } from "../../locales/tenant";
import { usePrices } from "../price";
import { useUsage } from "../quota";
import { ShutdownHint } from "./shutdown";
import { Sizes, smallestFirst } from "./sizes";

export const Resize = dialog(({ view }: { view: Instance }) => {
  const { name, ref, tenant = "" } = view.metadata;
  // The reference may omit `seca.` or differ in case, which the server resolves.
  const size = useLoaded(() => find<Sku>(`${skusOf("instances", { tenant })}/${nameOf(view.spec.skuRef.resource)}`), []);
  const now = size?.metadata.name ?? nameOf(view.spec.skuRef.resource);
  const [chosen, setSku] = useState<string>();
  const sku = chosen ?? now;
  return (
    <RequestButton
      view={view}
      label={t.resize}
      kind="quiet"
      requires={{ method: "POST", path: actionPath(ref, "resize") }}
      title={t.resizeTitle(name)}
      disabledReason={sku === now ? t.sameSize : undefined}
      request={workflowRequest(ref, "resize", { sku })}
      rempart={cliIn(view.metadata, "resize", name, "--sku", sku)}
      terraform={`sku_ref = "skus/${sku}"  # rempart_instance.${name}`}
    >
      <SizeOptions tenant={tenant} now={now} value={sku} onValue={setSku} />
      <ShutdownHint view={view} />
      {view.status.powerState === "on" && <p>{t.resizeRunningHint}</p>}
    </RequestButton>
  );
});

function SizeOptions({ tenant, now, value, onValue }: Binding & { tenant: string; now: string }) {
  const usage = useUsage(tenant);
  const prices = usePrices();
  const skus = smallestFirst(useLoaded(() => listFirst<Sku>(skusOf("instances", { tenant })), [tenant]) ?? []);
  // The instance's current vCPUs, memory and GPUs are released, and it already counts towards the instance quota.
  const own = skus.find((item) => item.metadata.name === now)?.spec;
  const amounts: Usages = {
    ...(usage.vCPU && { vCPU: { ...usage.vCPU, used: usage.vCPU.used - (own?.vCPU ?? 0) } }),
    ...(usage.ramGB && { ramGB: { ...usage.ramGB, used: usage.ramGB.used - (own?.ram ?? 0) } }),
    ...(usage.gpus && { gpus: { ...usage.gpus, used: usage.gpus.used - (own?.gpu?.count ?? 0) } }),
  };
  return <Sizes skus={skus} usage={amounts} prices={prices} value={value} onValue={onValue} />;
}
