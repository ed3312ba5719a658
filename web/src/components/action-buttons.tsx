// The dialogs of the simplest actions. Each derives its snippets from what it sends, so that they cannot differ.

import { useState } from "preact/hooks";
import { call, type Request } from "../api/call";
import { bodyOf, change, checkAccepted, differences, rebased, replacementOf } from "../api/change";
import type { Body, Resource } from "../api/resource";
import { t } from "../locales";
import { writeSnippets, type Snippets } from "./commands";
import { DialogButton, type Attempt, type DialogButtonProps } from "./dialog";
import { dialog } from "./opening";

type Any = Resource<unknown, unknown>;
type Props = Omit<DialogButtonProps, "task" | "snippets"> & Omit<Snippets, "requests">;

/** Sends one request after a confirmation. */
export const RequestButton = ({ request, rempart = "", terraform = "", ...props }: Props & { request: Request }) => (
  <DialogButton {...props} snippets={{ rempart, requests: [request], terraform }} task={() => call(request)} />
);

interface ChangeProps<R> extends Omit<Props, "view"> {
  view: R;
  /** Returns the new content. It receives the latest version, which may be newer than `view`. */
  edit: (latest: R) => Body;
  /** The content that counts as unchanged, if that is not the stored one. */
  untouched?: Body;
}

/** Changes one resource. `rempart` and `terraform` replace the generic snippets, and an empty text omits one. */
export const ChangeButton = dialog(<R extends Any>({ view, edit, untouched = bodyOf(view), ...props }: ChangeProps<R>) => {
  const { kind, ref } = view.metadata;
  const body = edit(view);
  const generic = writeSnippets(kind, ref, body);
  const { rempart = generic.rempart, terraform = generic.terraform } = props;
  const task = ({ signal, accepted }: Attempt) =>
    change<R>(ref, (now) => {
      signal.throwIfAborted();
      const conflicts = replacementOf(view, now);
      const written = rebased({ opened: bodyOf(view), latest: bodyOf(now), untouched, edited: body, reapplied: edit(now) }, conflicts);
      checkAccepted(conflicts, accepted);
      return written as Body;
    });
  return (
    <DialogButton
      {...props}
      view={view}
      snippets={{ ...generic, rempart, terraform }}
      findsConflicts
      task={task}
    />
  );
});

/** Edits one resource in a form that starts with its values. Only the values that the user changes are written. */
export const EditButton = dialog(<R extends Any>(props: ChangeProps<R>) => {
  const body = props.edit(props.view);
  const [untouched] = useState(body);
  const disabledReason = differences(untouched, body).length ? props.disabledReason : t.nothingChanged;
  return <ChangeButton confirm={t.save} {...props} untouched={untouched} disabledReason={disabledReason} />;
});
