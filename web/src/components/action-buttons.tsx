// The dialogs of the two simplest actions. Each derives its snippets from what it sends, so that they cannot differ.

import { call, type Request } from "../api/call";
import { change } from "../api/change";
import type { Body, Resource } from "../api/resource";
import { writeSnippets, type Snippets } from "./commands";
import { DialogButton, type DialogButtonProps } from "./dialog";

type Props = Omit<DialogButtonProps, "task" | "snippets" | "warnsOf"> & Omit<Snippets, "requests">;

/** Sends one request after a confirmation. */
export const RequestButton = ({ request, rempart = "", terraform = "", ...props }: Props & { request: Request }) => (
  <DialogButton {...props} snippets={{ rempart, requests: [request], terraform }} task={() => call(request)} />
);

interface ChangeProps<R> extends Props {
  view: R;
  /** Returns the new content. It receives the latest version, which may be newer than `view`. */
  edit: (latest: R) => Body;
  /** Whether the server's warnings are shown before the resource is changed. */
  warns?: boolean;
}

/** Changes one resource. `rempart` and `terraform` replace the generic snippets, and an empty text omits one. */
export function ChangeButton<R extends Resource<unknown, unknown>>({ view, edit, warns, ...props }: ChangeProps<R>) {
  const { kind, ref } = view.metadata;
  const body = edit(view);
  const generic = writeSnippets(kind, ref, body);
  const { rempart = generic.rempart, terraform = generic.terraform } = props;
  return (
    <DialogButton
      {...props}
      snippets={{ ...generic, rempart, terraform }}
      warnsOf={warns ? { ref, body } : undefined}
      task={() => change(ref, edit)}
    />
  );
}
