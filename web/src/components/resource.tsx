// Components for resources of any kind: a link to the YAML editor and a delete button.

import type { ComponentChildren } from "preact";
import { remove } from "../api/call";
import { managedReason } from "../api/managed";
import { apiPath } from "../api/path";
import { isProtected } from "../api/protection";
import type { Resource } from "../api/resource";
import { t } from "../locales";
import { DialogButton, type DialogButtonProps } from "./dialog";
import { cliIn, terraformDestroy } from "./commands";
import { dialog } from "./opening";

interface ResourceLinkProps {
  view: { metadata: Pick<Resource["metadata"], "name" | "ref"> };
  /** Link content that replaces the name. */
  children?: ComponentChildren;
}

export function ResourceLink({ view: { metadata }, children }: ResourceLinkProps) {
  return <a href={`/document?ref=${encodeURIComponent(metadata.ref)}`}>{children ?? metadata.name}</a>;
}

/** Returns the reason why a resource of any kind cannot be deleted. */
export const deletionBlocker = (view: Resource<unknown, unknown>) =>
  view.metadata.deletedAt ? t.errors.deleting : isProtected(view) ? t.errors.isProtected : managedReason(view);

interface DeleteProps extends Partial<Pick<DialogButtonProps, "blocked" | "title" | "typed" | "onDone">> {
  view: Resource<unknown, unknown>;
  /** The kind as the CLI names it, if that differs from the API. */
  kind?: string;
  /** Whether the button is a main action of its page, instead of one in a list. */
  isProminent?: boolean;
  /** A description of the consequences. */
  hint: string;
}

export const DeleteButton = dialog(({ view, kind = view.metadata.kind, blocked, isProminent, hint, ...props }: DeleteProps) => {
  const { name, ref } = view.metadata;
  return (
    <DialogButton
      label={t.delete}
      kind={isProminent ? "danger" : "quiet"}
      danger
      blocked={deletionBlocker(view) ?? blocked}
      title={t.deleteTitle(name)}
      snippets={{
        rempart: cliIn(view.metadata, "delete", kind, name),
        requests: [{ method: "DELETE", path: apiPath(ref) }],
        // Terraform has no resources for these kinds.
        ...(!/sku$|^region$|^user$/.test(view.metadata.kind) && { terraform: terraformDestroy(view.metadata) }),
      }}
      task={() => remove(ref)}
      {...props}
    >
      <p>{hint}</p>
    </DialogButton>
  );
});
