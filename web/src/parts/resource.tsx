// What resources of every kind have: a name that leads to their document, and an end.

import type { ComponentChildren, ComponentProps } from "preact";
import { remove } from "../api/call";
import { apiPath } from "../api/path";
import type { Resource, Status } from "../api/resource";
import { t } from "../words";
import { Asks } from "./action";
import { command, destroyed } from "./commands";
import { Explanation } from "./state";

interface NamedProps {
  view: { metadata: Pick<Resource["metadata"], "name" | "ref"> };
  /** Instead of its name. */
  children?: ComponentChildren;
}

export function Named({ view: { metadata }, children }: NamedProps) {
  return <a href={`/document?ref=${encodeURIComponent(metadata.ref)}`}>{children ?? metadata.name}</a>;
}

/** Its name, and why it is not as it should be. */
export function Explained({ view }: { view: Resource<unknown, Status> }) {
  return (
    <>
      <Named view={view} />
      <Explanation view={view} />
    </>
  );
}

interface Deletes extends Partial<Pick<ComponentProps<typeof Asks>, "blocked" | "title" | "typed" | "task" | "onDone">> {
  view: { metadata: Resource["metadata"] };
  /** As the command line calls it. */
  kind: string;
  /** What goes with it, or stays. */
  children: ComponentChildren;
}

export function Deletes({ view, kind, children, ...ask }: Deletes) {
  const { name, ref, tenant, workspace } = view.metadata;
  const place = [tenant && ["-t", tenant], workspace && ["-w", workspace]].flatMap((one) => one || []);
  return (
    <Asks
      label={t.delete}
      kind="quiet"
      danger
      title={t.askDelete(name)}
      confirm={t.delete}
      forms={{
        rempart: command("rempart", "delete", kind, name, ...place),
        requests: [{ method: "DELETE", path: apiPath(ref) }],
        // Terraform only reads these.
        ...(!/sku$|^region$/.test(view.metadata.kind) && { terraform: destroyed(view.metadata) }),
      }}
      task={() => remove(ref)}
      {...ask}
    >
      <p>{children}</p>
    </Asks>
  );
}
