// The page of a resource that is still loading, cannot be read or does not exist.

import type { ComponentChildren } from "preact";
import type { Problem } from "../api/call";
import { t } from "../locales";
import { ErrorNotice } from "./button";

interface Props {
  name: string;
  gone: boolean;
  problem: Problem | undefined;
  /** The content for a resource that does not exist. */
  children: ComponentChildren;
}

export const AbsentResource = ({ name, gone, problem, children }: Props) => (
  <>
    <h1>{name}</h1>
    <ErrorNotice>{problem?.message}</ErrorNotice>
    {!problem && (gone ? children : <p class="waiting">{t.loading}</p>)}
  </>
);
