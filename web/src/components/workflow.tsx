// A dialog that shows a workflow's dry run, and carries out exactly that plan.

import type { ComponentChildren } from "preact";
import { useContext, useEffect, useState } from "preact/hooks";
import type { Request } from "../api/call";
import { deletePermission } from "../api/dry-run";
import { metadataOf } from "../api/path";
import { Dormant } from "../api/poll";
import type { Plan, PlannedChange, Resource } from "../api/resource";
import { useTick } from "../api/tick";
import { isPlanChanged, planWorkflow, runWorkflow, workflowRequest } from "../api/workflow";
import { t } from "../locales";
import { kindLabel } from "../locales/kinds";
import { ErrorNotice } from "./button";
import { cliIn, type Snippets } from "./commands";
import { DialogButton, errorMessage, type Attempt, type DialogButtonProps } from "./dialog";
import { money } from "./format";
import { dialog } from "./opening";
import { deletionBlocker } from "./resource";

export interface Preview {
  /** The latest plan. While `isLoading`, it is that of an earlier request. */
  plan: Plan | undefined;
  /** The reason why the server refuses the request. */
  problem: string | undefined;
  isLoading: boolean;
}

/** The pause in typing after which a changed request is planned. */
const DEBOUNCE_MS = 150;

/** Plans `request` whenever it changes, and on `reload`. */
function usePreview(request: Request | undefined): Preview & { reload: () => void } {
  const [attempt, setAttempt] = useState(0);
  const [result, setResult] = useState<{ key?: string; plan?: Plan; problem?: string }>({});
  const key = JSON.stringify([request, attempt]);
  const reload = () => setAttempt((count) => count + 1);
  useEffect(() => {
    if (!request) return setResult({});
    const controller = new AbortController();
    const send = () =>
      planWorkflow(request, controller.signal).then(
        (plan) => controller.signal.aborted || setResult({ key, plan }),
        (error: unknown) => controller.signal.aborted || setResult({ key, problem: errorMessage(error) }),
      );
    const timer = setTimeout(send, result.key ? DEBOUNCE_MS : 0);
    return () => (clearTimeout(timer), controller.abort());
  }, [key]);
  // Retry a refusal, whose cause may go away. A plan is never replaced while the user is reading it.
  const tick = useTick();
  useEffect(() => void (result.problem && reload()), [tick]);
  return { plan: result.plan, problem: result.problem, isLoading: result.key !== key, reload };
}

export function ResourceName({ urn }: { urn: string }) {
  const { kind, name } = metadataOf(urn);
  return (
    <span>
      {kindLabel(kind)} <b>{name}</b>
    </span>
  );
}

/** Describes the effect of a change, with the reason if a part is kept. */
export const effectOf = ({ action, reason }: Pick<PlannedChange, "action" | "reason">) =>
  reason ? t.labelled(t.planActions[action], t.keepReasons[reason]) : t.planActions[action];

export const ChangeList = ({ plan }: Pick<Preview, "plan">) => (
  <ul class="plain" aria-label={t.plannedChanges}>
    {plan?.changes.map((change) => (
      <li key={change.action + change.ref}>
        <ResourceName urn={change.ref} /> <small>{effectOf(change)}</small>
      </li>
    ))}
  </ul>
);

const shownPart = (plan: Plan | undefined) => JSON.stringify([plan?.changes, plan?.warnings, plan?.monthlyCost]);

export type WorkflowButtonProps = Omit<DialogButtonProps, "task" | "snippets"> & {
  /** The workflow's request, or `undefined` while the form is incomplete. */
  request: Request | undefined;
  /** The request for the snippets, if `request` has values that must not be shown. */
  shownRequest?: Request;
  /** Returns the equivalent CLI command and Terraform code. */
  equivalents: (plan: Plan | undefined) => Omit<Snippets, "requests">;
  /** Renders the plan instead of a plain list. */
  renderPlan?: (preview: Preview) => ComponentChildren;
};

export const WorkflowButton = dialog(({
  request,
  shownRequest,
  equivalents,
  renderPlan = ChangeList,
  children,
  ...props
}: WorkflowButtonProps) => {
  const { reload, ...preview } = usePreview(useContext(Dormant) ? undefined : request);
  const { plan, problem, isLoading } = preview;
  const task = async ({ accepted }: Attempt) => {
    // A concurrent change gives the plan another id. If the user has accepted that change and would see the same plan, it goes ahead.
    const latest = accepted.length && !props.danger ? await planWorkflow(request!) : plan;
    await runWorkflow(request!, shownPart(latest) === shownPart(plan) ? latest : plan).catch((error: unknown) => {
      if (!isPlanChanged(error)) throw error;
      reload();
      throw new Error(t.errors.planChanged);
    });
  };
  return (
    <DialogButton
      {...props}
      disabledReason={props.disabledReason ?? (isLoading ? t.loading : problem)}
      snippets={request && { ...equivalents(plan), requests: [shownRequest ?? request] }}
      requests={[]}
      warnings={plan?.warnings}
      task={task}
    >
      {children}
      {renderPlan(preview)}
      {plan?.monthlyCost?.map(({ currency, increase, decrease }) => (
        <p key={currency} role="status">
          <b>{Number(increase) ? t.costsMore(money(increase, currency)) : t.costsLess(money(decrease, currency))}</b>
        </p>
      ))}
      <ErrorNotice>{problem}</ErrorNotice>
    </DialogButton>
  );
});

interface DeleteProps extends Partial<WorkflowButtonProps> {
  view: Resource<unknown, unknown>;
  /** The CLI's words, if they are not `delete KIND`. */
  words?: string[];
}

/** Deletes a resource together with the parts that it owns. */
export const DeleteWithParts = dialog(({ view, words = ["delete", view.metadata.kind], ...props }: DeleteProps) => {
  const { name, ref } = view.metadata;
  return (
    <WorkflowButton
      label={t.delete}
      kind="quiet"
      danger
      blocked={deletionBlocker(view)}
      title={t.deleteTitle(name)}
      requires={deletePermission(ref)}
      findsConflicts
      request={workflowRequest(ref, "delete", {})}
      equivalents={() => ({ rempart: cliIn(metadataOf(ref), ...words, name) })}
      {...props}
    />
  );
});
