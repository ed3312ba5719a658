// The routes of a load balancer, which send the requests for a host name or a path to members of their own.

import { useState } from "preact/hooks";
import { collection, nameOf, type Scope } from "../../api/path";
import type { ConfigureBalancer, Frontend, FrontendTarget, HttpRoute, NetworkLoadBalancer } from "../../api/resource";
import { NameChoices } from "../../components/choices";
import { actionsColumn } from "../../components/columns";
import { NumberField, TextField, bindingsOf, type Binding } from "../../components/field";
import { asLines, parseLabels } from "../../components/label-lines";
import { Table } from "../../components/listing";
import { dialog } from "../../components/opening";
import { Section } from "../../components/section";
import { t } from "../../locales/balancers";
import { AdmitField } from "./admission";
import { ConfigureButton } from "./configure";
import { CheckFields, checkChange, checkFormOf, describeCheck } from "./health-check";
import { MemberSettingsFields, describeMemberSettings, memberSettingsChange, memberSettingsOf } from "./member-settings";
import { servesHttp } from "./modes";
import { describePort } from "./ports";
import { LabelsField } from "./settings";

/** Returns the name by which the server knows a route: `example.eu/api`. */
export const routeName = ({ host = "", path = "" }: Pick<HttpRoute, "host" | "path">) =>
  host.replace(/\.+$/, "").toLowerCase() + path.replace(/\/+$/, "");

/** A route, with the ports on which it has the same target. */
interface RouteRow {
  key: string;
  name: string;
  target: FrontendTarget & { port: number };
  frontends: Frontend[];
}

function routesOf({ spec }: NetworkLoadBalancer): RouteRow[] {
  const rows = new Map<string, RouteRow>();
  for (const frontend of spec.frontends.filter(servesHttp)) {
    for (const route of frontend.http?.routes ?? []) {
      const name = routeName(route);
      const target = { port: frontend.target.port ?? frontend.port, ...route.target };
      const content = JSON.stringify([name, target]);
      const row = rows.get(content) ?? { key: `${frontend.port} ${name}`, name, target, frontends: [] };
      row.frontends.push(frontend);
      rows.set(content, row);
    }
  }
  return [...rows.values()];
}

/** Returns the names of a target's listed members: those of their instances, or else of their NICs. */
function listedMembers({ status }: NetworkLoadBalancer, { members = [] }: FrontendTarget): string[] {
  const instances = new Map(status.members?.map(({ nicRef, instance }) => [nameOf(nicRef.resource), instance]));
  return members.map(({ resource }) => instances.get(nameOf(resource)) ?? nameOf(resource));
}

const formOf = (view: NetworkLoadBalancer, target: FrontendTarget) => ({
  members: listedMembers(view, target),
  labels: asLines(target.memberLabels ?? {}).join("\n"),
  targetPort: String(target.port ?? ""),
  settings: memberSettingsOf(target),
  check: checkFormOf(target.healthCheck),
  admit: false,
});

type RouteForm = ReturnType<typeof formOf>;

/** Returns the form of a new route, which shows the settings that the server copies from its port. */
function newForm(view: NetworkLoadBalancer): RouteForm {
  const form = formOf(view, view.spec.frontends.find(servesHttp)?.target ?? {});
  return { ...form, members: [], labels: "", targetPort: "", check: { ...form.check, port: "", path: "", host: "", tls: false } };
}

/** Returns the request that turns `before` into `after`. */
function routeChange(before: RouteForm, after: RouteForm): ConfigureBalancer {
  const addMembers = after.members.filter((name) => !before.members.includes(name));
  const removeMembers = before.members.filter((name) => !after.members.includes(name));
  const healthCheck = checkChange(before.check, after.check);
  return {
    ...(addMembers.length > 0 && { addMembers }),
    ...(removeMembers.length > 0 && { removeMembers }),
    ...(after.labels.trim() !== before.labels && { memberLabels: parseLabels(after.labels) }),
    ...(after.targetPort && after.targetPort !== before.targetPort && { targetPort: Number(after.targetPort) }),
    ...memberSettingsChange(true, before.settings, after.settings),
    ...(healthCheck && { healthCheck }),
    ...(after.admit && { admit: true }),
  };
}

interface Props {
  view: NetworkLoadBalancer;
  scope: Scope;
}

export function Routes({ view, scope }: Props) {
  if (!view.spec.frontends.some(servesHttp)) return null;
  const routes = routesOf(view);
  const differsByPort = (route: RouteRow) => routes.some((other) => other !== route && other.name === route.name);
  const members = ({ target }: RouteRow) => [...listedMembers(view, target), ...asLines(target.memberLabels ?? {})];
  return (
    <Section title={t.routes} action={<AddRoute view={view} scope={scope} />}>
      <Table
        caption={t.routes}
        rows={routes}
        keyOf={({ key }) => key}
        empty={t.noRoutes}
        columns={[
          { title: t.route, cell: ({ name }) => <span class="route-name">{name}</span> },
          { title: t.ports, cell: ({ frontends }) => frontends.map(describePort).join(", ") },
          { title: t.members, cell: (route) => members(route).join(", ") || "–" },
          { title: t.targetPort, cell: ({ target }) => target.port },
          { title: t.portOptions, cell: ({ target }) => describeMemberSettings(target).join(" · ") || "–" },
          { title: t.healthCheck, cell: ({ target }) => describeCheck({ port: target.port, target }) },
          actionsColumn<RouteRow>((route) => (
            <span class="row">
              <EditRoute view={view} scope={scope} route={route} differsByPort={differsByPort(route)} />
              <RemoveRoute view={view} name={route.name} />
            </span>
          )),
        ]}
      />
    </Section>
  );
}

interface FieldsProps extends Binding<RouteForm> {
  scope: Scope;
  /** The form as it was opened. */
  before: RouteForm;
}

function RouteFields({ scope, before, value, onValue }: FieldsProps) {
  const { bind, tick } = bindingsOf(value, onValue);
  return (
    <>
      <div class="member-choices">
        <NameChoices label={t.members} collection={collection("instances", scope)} {...bind("members")} />
      </div>
      <LabelsField {...bind("labels")} />
      <NumberField
        label={t.targetPort}
        max={65535}
        required={Boolean(before.targetPort)}
        hint={!before.targetPort && t.routePortHint}
        {...bind("targetPort")}
      />
      <AdmitField {...tick("admit")} />
      <details class="more-settings">
        <summary>{t.memberSettings}</summary>
        <MemberSettingsFields hasHttp {...bind("settings")} />
      </details>
      <details class="more-settings">
        <summary>{t.healthCheck}</summary>
        <CheckFields isRoute before={before.check} {...bind("check")} />
      </details>
    </>
  );
}

const AddRoute = dialog(({ view, scope }: Props) => {
  const before = newForm(view);
  const [host, setHost] = useState("");
  const [path, setPath] = useState("");
  const [form, setForm] = useState(before);
  // Without its leading slash, the path would become part of the host name.
  const route = routeName({ host: host.trim(), path: path.trim().replace(/^\/?/, "/") });
  // The server would change an existing route, whose settings this form does not show.
  const missing = !route ? t.enterRoute : routesOf(view).some(({ name }) => name === route) ? t.routeExists : "";
  return (
    <ConfigureButton
      view={view}
      label={t.addRoute}
      body={missing ? undefined : { route, addRoute: true, ...routeChange(before, form) }}
      missing={missing}
    >
      <p>{t.addRouteHint}</p>
      <TextField label={t.routeHost} hint={t.routeHostHint} spellcheck={false} value={host} onValue={setHost} />
      <TextField label={t.routePath} hint={t.routePathHint} spellcheck={false} value={path} onValue={setPath} />
      <RouteFields scope={scope} before={before} value={form} onValue={setForm} />
    </ConfigureButton>
  );
});

const EditRoute = dialog(({ view, scope, route, differsByPort }: Props & { route: RouteRow; differsByPort: boolean }) => {
  const before = formOf(view, route.target);
  const [form, setForm] = useState(before);
  const change = routeChange(before, form);
  return (
    <ConfigureButton
      view={view}
      label={t.edit}
      kind="quiet"
      title={t.editRoute(route.name)}
      confirm={t.save}
      body={Object.keys(change).length ? { route: route.name, ...change } : undefined}
    >
      {differsByPort && <p class="notice busy">{t.differsByPort}</p>}
      <RouteFields scope={scope} before={before} value={form} onValue={setForm} />
    </ConfigureButton>
  );
});

const RemoveRoute = ({ view, name }: { view: NetworkLoadBalancer; name: string }) => (
  <ConfigureButton view={view} label={t.remove} kind="quiet" danger title={t.removeRoute(name)} body={{ removeRoutes: [name] }}>
    <p>{t.removeRouteHint}</p>
  </ConfigureButton>
);
