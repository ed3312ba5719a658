// The sections of a page, and their headings.

import type { ComponentChildren } from "preact";

interface HeadingProps {
  title: string;
  /** A button at the end of the heading's row. */
  action?: ComponentChildren;
}

export function Heading({ title, action }: HeadingProps) {
  if (action === undefined) return <h2>{title}</h2>;
  return (
    <div class="row">
      <h2>{title}</h2>
      <span class="end">{action}</span>
    </div>
  );
}

export const Section = ({ children, ...heading }: HeadingProps & { children: ComponentChildren }) => (
  <section>
    <Heading {...heading} />
    {children}
  </section>
);
