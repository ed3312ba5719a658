// An entry in the list of facts on a resource's page.

import type { ComponentChildren } from "preact";

/** A term and its value. It is hidden if there is no value. */
export const Fact = ({ term, children }: { term: string; children: ComponentChildren }) =>
  children ? (
    <div>
      <dt>{term}</dt>
      <dd>{children}</dd>
    </div>
  ) : null;
