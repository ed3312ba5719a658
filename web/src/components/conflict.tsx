// Shows the changes that someone else has made to a resource since a form was opened.

import type { ComponentChildren } from "preact";
import type { Difference } from "../api/change";
import { t } from "../locales";

const written = (value: unknown) => (value === undefined ? "–" : JSON.stringify(value));

export const ConflictNotice = ({ changes, children }: { changes: readonly Difference[]; children?: ComponentChildren }) => (
  <div class="notice busy conflict" role="alert">
    <p>{t.editConflict}</p>
    <ul>
      {changes.map(([path, was, is]) => (
        <li key={path}>
          <code>{path}</code>: <del>{written(was)}</del> <ins>{written(is)}</ins>
        </li>
      ))}
    </ul>
    {children}
  </div>
);
