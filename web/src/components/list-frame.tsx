// The page that lists the resources of one kind.

import type { ComponentProps } from "preact";
import { collectionOfKind, type Scope } from "../api/path";
import type { MenuKind, Resource } from "../api/resource";
import { kindTitle } from "../locales/kinds";
import { Listing } from "./listing";

interface Props<R extends Resource<unknown, unknown>> extends Omit<ComponentProps<typeof Listing<R>>, "collection" | "caption"> {
  kind: MenuKind;
  scope?: Scope;
  intro?: string | undefined;
}

export function ListFrame<R extends Resource<unknown, unknown>>({ kind, scope, intro, ...props }: Props<R>) {
  return (
    <>
      <h1>{kindTitle(kind)}</h1>
      {intro && <p>{intro}</p>}
      <Listing<R> {...props} collection={collectionOfKind(kind, scope)} caption={kindTitle(kind)} />
    </>
  );
}
