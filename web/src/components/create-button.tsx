// A dialog that creates one resource.

import { create } from "../api/call";
import { checkFields } from "../api/dry-run";
import { metadataOf, siblings } from "../api/path";
import type { Manifest, ResourceWrite } from "../api/resource";
import { t } from "../locales";
import { DialogButton, type DialogButtonProps } from "./dialog";
import { createSnippets } from "./commands";
import { useDraft } from "./draft";
import { dialog } from "./opening";

interface Props extends Pick<DialogButtonProps, "label" | "kind" | "title" | "blocked" | "disabledReason" | "children"> {
  /** The resource as described by the form fields. */
  resource: ResourceWrite;
  /** Updates the form fields from the YAML view. */
  read: (name: string, spec: Manifest["spec"]) => void;
  /** The CLI command, if there is a shorter one than `apply`. */
  rempart?: string;
  /** Whether data that `resource` depends on is still loading. */
  isPending?: boolean;
  confirm?: string;
  onCreated?: (ref: string) => void;
}

/** Returns the draft of a new resource, the resulting write and its snippets. */
export function useNewResource(resource: ResourceWrite, read: Props["read"], rempart?: string, isPending?: boolean) {
  const toWrite = ({ metadata, ...body }: Manifest): ResourceWrite => ({
    ref: `${siblings(resource.ref)}/${metadata.name}`,
    body,
  });
  const draft = useDraft<Manifest>(
    { metadata: metadataOf(resource.ref), ...resource.body },
    {
      format: "manifest",
      read: ({ metadata, spec }) => read(metadata.name, spec),
      check: (edited) => checkFields([toWrite(edited)]),
      isPending,
    },
  );
  const written = toWrite(draft.document);
  return { draft, written, snippets: { ...createSnippets(written), ...(rempart && !draft.extras.length && { rempart }) } };
}

export const CreateButton = dialog(({ resource, read, rempart, onCreated, isPending, confirm = t.create, ...props }: Props) => {
  const { draft, written, snippets } = useNewResource(resource, read, rempart, isPending);
  return (
    <DialogButton
      {...props}
      disabledReason={props.disabledReason ?? (draft.isReady ? undefined : t.loading)}
      confirm={confirm}
      draft={draft}
      snippets={snippets}
      task={() => create(written.ref, written.body)}
      onDone={() => onCreated?.(written.ref)}
    />
  );
});
