// Instance actions shared by all pages: power actions, and the request that deletes an instance with its parts.

import { post, find } from "../../api/call";
import { createPermission, type RequiredPermission } from "../../api/dry-run";
import { managedReason } from "../../api/managed";
import { collection, actionPath, resolve, type Scope } from "../../api/path";
import type { Instance, Plan, Volume } from "../../api/resource";
import { awaitsUpload } from "../../api/uploads";
import { workflowRequest } from "../../api/workflow";
import { cliIn, deleteCommands, type Snippets } from "../../components/commands";
import { t } from "../../locales";

export type PowerAction = "start" | "stop" | "restart";

type HasRef = { metadata: Pick<Instance["metadata"], "ref"> };

/** An instance in error may be retrying a start, which only a stop ends. */
export const canStop = ({ status }: Instance) => status?.powerState === "on" || status?.state === "error";

export function powerDisabledReason(action: PowerAction, view: Instance): string | undefined {
  if (view.metadata.deletedAt) return t.errors.deleting;
  const on = view.status?.powerState === "on";
  if (action === "start" && on) return t.errors.alreadyRunning;
  if (action === "start" && awaitsUpload(view)) return t.errors.awaitsUpload;
  if (action === "restart" ? !on : action === "stop" && !canStop(view)) return t.errors.notRunning;
  return managedReason(view);
}

/** Returns the reason why an instance cannot use its volumes for rescue mode, a snapshot or a backup. */
export const uploadBlocker = (view: Instance) => awaitsUpload(view) && t.errors.awaitsUpload;

export const runPowerAction = (action: PowerAction, view: Instance) => post(actionPath(view.metadata.ref, action));

export const powerPermission = (action: PowerAction, view: HasRef): RequiredPermission => ({
  method: "POST",
  path: actionPath(view.metadata.ref, action),
});
/** Returns the permission needed for the serial and graphical consoles, which is the permission to restart. */
export const consolePermission = (view: HasRef) => powerPermission("restart", view);
export const createInstancePermission = (scope: Scope) => createPermission(collection("instances", scope));

export function powerSnippets(action: PowerAction, view: Instance): Snippets {
  const { name } = view.metadata;
  return {
    rempart: cliIn(view.metadata, action, name),
    requests: [powerPermission(action, view)],
    ...(action !== "restart" && {
      terraform: `power_state = "${action === "start" ? "on" : "off"}"  # rempart_instance.${name}`,
    }),
  };
}

/** Returns the volumes of an instance, boot volume first. */
export const volumesOf = ({ spec, metadata: { tenant = "", workspace } }: Instance) =>
  [spec.bootVolume, ...(spec.dataVolumes ?? [])].flatMap(
    ({ deviceRef }) => resolve(deviceRef, { tenant, workspace }, "block-storages") ?? [],
  );

/** Returns the NICs of an instance, primary NIC first. */
export const nicsOf = ({ spec, metadata: { tenant = "", workspace } }: Instance) =>
  [spec.primaryNicRef, ...(spec.additionalNicRefs ?? [])].flatMap((nic) => resolve(nic, { tenant, workspace }, "nics") ?? []);

/** Returns the attached volumes that the instance does not own. They are kept unless the user selects them. */
export async function separateVolumes(view: Instance): Promise<string[]> {
  const refs = volumesOf(view);
  const volumes = await Promise.all(refs.map((ref) => find<Volume>(ref)));
  return refs.filter((_, at) => volumes[at]?.status.owner !== view.metadata.ref);
}

/** Builds the request that deletes an instance with its volumes and its own network resources, except for `keep`. */
export const deleteRequest = (view: Instance, keep: string[], dataVolumes: "all" | "none" = "all") =>
  workflowRequest(view.metadata.ref, "delete", { dataVolumes, ...(keep.length > 0 && { keep }) });

/** Returns the CLI and Terraform commands that delete the same resources as a plan. */
export function deleteEquivalents(view: Instance, plan: Plan | undefined): Omit<Snippets, "requests"> {
  const parts = plan?.changes.filter(({ action }) => action === "delete").map(({ ref }) => ref) ?? [];
  return deleteCommands(...new Set([view.metadata.ref, ...parts]));
}
