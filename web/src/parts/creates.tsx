// A form that makes one resource.

import type { ComponentProps } from "preact";
import { create } from "../api/call";
import type { Manifest, Written } from "../api/resource";
import { t } from "../words";
import { Asks } from "./action";
import { created } from "./commands";
import { useDraft } from "./draft";

interface Props extends Pick<
  ComponentProps<typeof Asks>,
  "label" | "kind" | "title" | "blocked" | "why" | "onOpen" | "children"
> {
  /** What its fields say. */
  made: Written;
  /** Sets them to what was written as YAML. */
  read: (name: string, spec: Manifest["spec"]) => void;
  /** The command for it, where there is a shorter one than `apply`. */
  rempart?: string;
  /** Something that `made` needs is still being fetched. */
  isPending?: boolean;
  confirm?: string;
  onMade?: (ref: string) => void;
}

export function Creates({ made, read, rempart, onMade, isPending, confirm = t.create, ...ask }: Props) {
  const draft = useDraft(
    [made],
    (written) => Object.values(written).forEach(({ metadata, spec }) => read(metadata.name, spec)),
    isPending,
  );
  const { ref, body } = draft.onto(made);
  return (
    <Asks
      {...ask}
      {...(!draft.isReady && { why: t.loading })}
      confirm={confirm}
      draft={draft}
      forms={{ ...created({ ref, body }), ...(rempart && !draft.extras.length && { rempart }) }}
      task={() => create(ref, body)}
      onDone={() => onMade?.(ref)}
    />
  );
}
