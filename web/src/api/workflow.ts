// Server-side workflows, which change several resources completely or not at all.

import { rememberWarnings } from "../messages";
import { Problem, call, type Request } from "./call";
import type * as api from "./resource";

/** The request body of each workflow. */
type Bodies = { [W in api.DeclaredWorkflow as W["name"]]: W["body"] };

/** The name of the network and security group that a launch uses, and creates if necessary, unless the request names others. */
export const DEFAULT_NETWORK = "default";

/** Builds the request for a workflow on the resource `ref`. */
export const workflowRequest = <W extends keyof Bodies>(ref: string, workflow: W, body: Bodies[W]): Request => ({
  method: "POST",
  path: `/providers/rempart.workflow/v1/${ref.split("/").slice(2).join("/")}/${workflow}`,
  body,
});

/** Builds the request for a batch, which is planned and run like a workflow. */
export const batchRequest = (...writes: api.BatchWrite[]): Request => ({
  method: "POST",
  path: "/providers/rempart.workflow/v1/batches",
  body: { writes },
});

export const isWorkflow = ({ path }: Request) => path.startsWith("/providers/rempart.workflow/");

/** Returns the changes that a workflow would make. */
export const planWorkflow = (request: Request, signal?: AbortSignal) =>
  call<api.Plan>({ ...request, path: `${request.path}?dryRun=true` }, signal).then(rememberWarnings);

/** Runs a workflow. With `confirmed`, the server refuses unless it would still make exactly those changes. */
export const runWorkflow = (request: Request, confirmed?: api.Plan) =>
  call<api.Plan>(confirmed ? { ...request, path: `${request.path}?plan=${encodeURIComponent(confirmed.id)}` } : request).then(
    rememberWarnings,
  );

export const isPlanChanged = (error: unknown) => error instanceof Problem && error.code === "plan-changed";
