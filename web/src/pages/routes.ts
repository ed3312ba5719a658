// The route table. The pages that a tenant sees first are in the main bundle; the others are loaded on demand.
// The bundler splits shared code by the set of chunks that use it, and small files compress badly. Chunks that use the first page's
// components therefore import this file, and with it all of them. A new chunk should do the same.

import type { MenuKind } from "../api/resource";
import { MENU_KINDS, listUrl } from "../components/page-link";
import type { Route } from "../components/router";
import { Instances } from "./instances/list";
import { OVERRIDES, region, tenant } from "./overrides";
import { Overview } from "./overview";

let styles: Promise<unknown> | undefined;

/** Fetches `style/pages.css` once. After a failure, the next page tries again. */
const loadStyles = () =>
  (styles ??= new Promise((onload, failed) => {
    const href = document.querySelector<HTMLMetaElement>("meta[name=page-styles]")?.content;
    const onerror = () => ((styles = undefined), failed(new Error("the styles could not be loaded")));
    document.head.append(Object.assign(document.createElement("link"), { rel: "stylesheet", href, onload, onerror }));
  }));

function routesOf(kind: MenuKind): Route[] {
  const list = listUrl(kind, { tenant: ":tenant", workspace: ":workspace" });
  return (["list", "detail"] as const).flatMap((page): Route[] => {
    const own = OVERRIDES[kind]?.[page];
    const derived = () => tenant("loadDeclaredPages")().then(async (load) => (await load(kind))[page]);
    return own === null ? [] : [[page === "list" ? list : `${list}/:name`, own ?? derived]];
  });
}

const onDemand: readonly Route[] = [
  ...MENU_KINDS.flatMap(routesOf),
  ["/t/:tenant/w/:workspace/new-instance", tenant("CreateInstance")],
  [
    "/t/:tenant/w/:workspace/instances/:name/terminal",
    () => import("./instances/serial-console").then((file) => file.SerialConsole),
  ],
  [
    "/t/:tenant/w/:workspace/instances/:name/screen",
    () => import("./instances/graphical-console").then((file) => file.GraphicalConsole),
  ],
  ["/t/:tenant/w/:workspace/resources", tenant("Resources")],
  ["/t/:tenant/members", tenant("Members")],
  ["/t/:tenant/costs", tenant("Costs")],
  ["/t/:tenant/activity", tenant("Activity")],
  // A separate chunk, which includes the YAML library.
  ["/document", () => import("./document").then((file) => file.Document)],
  ["/region", region("Status")],
  ["/region/catalogue", region("Catalogue")],
  ["/region/controllers", region("Controllers")],
  ["/region/resources", tenant("Resources")],
  ["/region/costs", tenant("Costs")],
  ["/region/audit", tenant("Audit")],
  ["/account", tenant("Account")],
  ["/login", tenant("Login")],
  ["/join", tenant("Join")],
  ["/welcome", tenant("Welcome")],
  ["/signed-in", tenant("SignedIn")],
];

export const routes: readonly Route[] = [
  ["/t/:tenant", async () => Overview],
  ["/t/:tenant/w/:workspace/instances", async () => Instances],
  ...onDemand.map(([path, load]): Route => [path, () => Promise.all([load(), loadStyles()]).then(([page]) => page)]),
];
