// The layout shared by the serial and graphical consoles: instance name, state and a button to reconnect.

import type { ComponentChildren, RefObject } from "preact";
import { collection, type Scope } from "../../api/path";
import type { Instance } from "../../api/resource";
import { useResource } from "../../api/watch";
import { Button } from "../../components/button";
import { State } from "../../components/state";
import { languageOf } from "../../messages";
import { t } from "../../locales";
import { Start } from "./power";

interface Props {
  scope: Scope;
  name: string;
  title: string;
  hint?: string;
  exitLink?: RefObject<HTMLAnchorElement | null>;
  /** The reason why the connection was closed. */
  closeReason: string | undefined;
  onReconnect: () => void;
  tools?: ComponentChildren;
  notices?: ComponentChildren;
  children: ComponentChildren;
}

export function ConsoleLayout({ scope, name, title, hint, exitLink, closeReason, onReconnect, tools, notices, children }: Props) {
  const { view } = useResource<Instance>(`${collection("instances", scope)}/${name}`);
  return (
    <div class="console">
      <div class="row title">
        <h1>
          <a ref={exitLink ?? null} href={`/t/${scope.tenant}/w/${scope.workspace}/instances/${name}`}>
            {name}
          </a>{" "}
          {title}
        </h1>
        {view && <State view={view} />}
        <span class="end row">{tools}</span>
      </div>
      <div>
        {notices}
        {closeReason && (
          <div class="notice busy row" role="status">
            <span lang={languageOf(closeReason)}>{closeReason}</span>
            {view?.status?.powerState === "off" ? <Start view={view} /> : <Button onClick={onReconnect}>{t.reconnect}</Button>}
          </div>
        )}
      </div>
      {children}
      {hint && <small>{hint}</small>}
    </div>
  );
}
