// The page of one resource: its loading, its title and state, and its deletion.

import type { ComponentChildren, ComponentType } from "preact";
import { DECLARATIONS } from "rempart-api/declarations";
import { collectionOfKind, type Scope } from "../api/path";
import type { MenuKind, Resource } from "../api/resource";
import { useResource } from "../api/watch";
import { t } from "../locales";
import { kindTitle } from "../locales/kinds";
import { ErrorNotice } from "./button";
import { listUrl } from "./page-link";
import { DeleteButton, ResourceLink } from "./resource";
import { navigate, type Page } from "./router";
import { Explanation, State } from "./state";
import { DeleteWithParts } from "./workflow";

type Any = Resource<unknown>;
export type DetailProps<R> = { view: R; scope: Scope };

/** Creates a page that watches the resource in its URL, and shows `Content` for as long as that exists. */
export function detailPage<R extends Any>(kind: MenuKind, Content: ComponentType<DetailProps<R>>, notFound: (name: string) => string): Page {
  return ({ params: { tenant = "", workspace, name = "" } }) => {
    const scope = { tenant, workspace };
    const { view, gone, problem } = useResource<R>(`${collectionOfKind(kind, scope)}/${name}`);
    if (view) return <Content view={view} scope={scope} />;
    return (
      <>
        <h1>{name}</h1>
        <ErrorNotice>{problem?.message}</ErrorNotice>
        {!problem && (gone ? <p>{notFound(name)}</p> : <p class="waiting">{t.loading}</p>)}
        {!problem && gone && (
          <p>
            <a href={listUrl(kind, scope)}>{kindTitle(kind)}</a>
          </p>
        )}
      </>
    );
  };
}

/** `state` and `explanation` replace the usual ones. `link` precedes the link to the YAML editor. */
interface FrameProps extends Partial<Record<"state" | "actions" | "explanation" | "link" | "children", ComponentChildren>> {
  view: Any;
  /** The reason why the resource cannot be changed, which replaces the actions and the links. */
  readOnlyReason?: string | undefined;
}

export const DetailFrame = ({ view, state, actions, explanation, link, readOnlyReason, children }: FrameProps) => (
  <>
    <div class="row title">
      <h1>{view.metadata.name}</h1>
      {state || <State view={view} />}
      {actions && !readOnlyReason && <span class="end row">{actions}</span>}
    </div>
    {readOnlyReason && <p class="notice">{readOnlyReason}</p>}
    {explanation || <Explanation view={view} />}
    {children}
    {!readOnlyReason && (
      <p>
        {link && <>{link} · </>}
        <ResourceLink view={view}>{t.editYaml}</ResourceLink>
      </p>
    )}
  </>
);

interface DeleteProps {
  view: Any;
  /** A description of the consequences. */
  hint: string;
  /** For a kind that owns parts: further notices, and the CLI's words if they are not `delete KIND`. */
  notice?: ComponentChildren;
  words?: string[];
}

/** Deletes the page's resource, with its parts if its kind owns any, and returns to the list. */
export function DeleteAction({ view, hint, notice, words }: DeleteProps) {
  const { name } = view.metadata;
  const kind = view.metadata.kind as MenuKind;
  const { word, ownsParts } = DECLARATIONS[kind];
  const common = { typed: name, onDone: () => navigate(listUrl(kind, view.metadata)) };
  if (!ownsParts) return <DeleteButton {...common} view={view} isProminent hint={hint} />;
  return (
    <DeleteWithParts {...common} view={view} kind="danger" words={words ?? ["delete", word]}>
      <p>{hint}</p>
      {notice}
    </DeleteWithParts>
  );
}
