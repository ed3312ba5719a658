// The dialogs that add, change and remove one route, through the workflow `edit-routes`.

import { useState } from "preact/hooks";
import { collection, nameOf, resolve, siblings, type Scope } from "../../api/path";
import type { Route, RoutingTable } from "../../api/resource";
import { workflowRequest } from "../../api/workflow";
import { command, flag, scopeFlags } from "../../components/commands";
import { LiteralField, Select, type Binding } from "../../components/field";
import { dialog } from "../../components/opening";
import { ResourcePicker } from "../../components/resource-picker";
import { WorkflowButton, type WorkflowButtonProps } from "../../components/workflow";
import { t } from "../../locales/routing";

/** Returns the label of each type of target. Resources are keyed by their collection. */
const targetTypes = () => ({
  instances: t.instance,
  "internet-nat-gateway-instances": t.natGateway,
  "internet-gateways": t.internetGateway,
  address: t.address,
});

interface Target {
  type: keyof ReturnType<typeof targetTypes>;
  /** A name or an address. */
  text: string;
}

const NO_TARGET: Target = { type: "instances", text: "" };

/** Returns a target as the workflow takes it, or an empty string while it is incomplete. */
const viaOf = ({ type, text }: Target) => text.trim() && (type === "address" ? "" : `${type}/`) + text.trim();

function targetOf({ targetRef }: Route, scope: Scope): Target {
  if (!targetRef.resource.includes("/")) return { type: "address", text: targetRef.resource };
  const ref = resolve(targetRef, scope) ?? "";
  const type = nameOf(siblings(ref)) as Exclude<Target["type"], "address">;
  // The form cannot name a target in another workspace.
  return { type, text: siblings(ref) === collection(type, scope) ? nameOf(ref) : "" };
}

function TargetFields({ scope, value, onValue }: Binding<Target> & { scope: Scope }) {
  const { type, text } = value;
  const field = { label: t.target, required: true, value: text, onValue: (text: string) => onValue({ type, text }) };
  return (
    <>
      <Select
        label={t.targetType}
        options={Object.entries(targetTypes())}
        value={type}
        onValue={(type) => onValue({ type: type as Target["type"], text: "" })}
      />
      {type === "address" ? (
        <LiteralField {...field} hint={t.addressTargetHint} />
      ) : (
        <ResourcePicker
          {...field}
          key={type}
          collection={collection(type, scope)}
          hint={type === "instances" ? t.instanceTargetHint : undefined}
          none={t.noTargets}
        />
      )}
    </>
  );
}

type EditProps = Omit<WorkflowButtonProps, "request" | "equivalents"> & {
  view: RoutingTable;
  destination: string;
  /** Whether the existing route to the destination is removed first. */
  removes?: boolean;
  /** The target of the new route, if one is added. */
  via?: string;
};

const RouteButton = dialog(({ view, destination, removes, via, ...props }: EditProps) => {
  const { metadata } = view;
  const network = siblings(siblings(metadata.ref));
  const body = { table: metadata.name, ...(removes && { remove: [destination] }), ...(via && { add: [{ destination, via }] }) };
  const flags = [flag("--via", via), Boolean(via) && removes && "--replace", flag("--table", metadata.name), ...scopeFlags(metadata)];
  const verb = via ? "add-route" : "remove-route";
  return (
    <WorkflowButton
      view={view}
      {...props}
      request={props.disabledReason ? undefined : workflowRequest(network, "edit-routes", body)}
      equivalents={() => ({ rempart: command("rempart", "network", verb, nameOf(network), destination, ...flags) })}
    />
  );
});

export const AddRoute = dialog(({ table, scope }: { table: RoutingTable; scope: Scope }) => {
  const [destination, setDestination] = useState("");
  const [target, setTarget] = useState(NO_TARGET);
  const via = viaOf(target);
  return (
    <RouteButton
      view={table}
      destination={destination.trim()}
      via={via}
      label={t.addRoute}
      title={t.addRouteTitle(table.metadata.name)}
      disabledReason={destination.trim() && via ? undefined : t.enterRoute}
    >
      <LiteralField
        label={t.destination}
        required
        value={destination}
        onValue={setDestination}
        placeholder="192.168.0.0/16"
        hint={t.destinationHint}
      />
      <TargetFields scope={scope} value={target} onValue={setTarget} />
    </RouteButton>
  );
});

export const ChangeTarget = dialog(({ view: table, route, scope }: { view: RoutingTable; route: Route; scope: Scope }) => {
  const stored = targetOf(route, scope);
  const [target, setTarget] = useState(stored);
  const via = viaOf(target);
  return (
    <RouteButton
      view={table}
      destination={route.destinationCidrBlock}
      removes
      via={via}
      label={t.changeTarget}
      kind="quiet"
      title={t.changeTargetTitle(route.destinationCidrBlock)}
      confirm={t.save}
      disabledReason={via && via !== viaOf(stored) ? undefined : t.chooseOtherTarget}
    >
      <p>{t.changeTargetHint}</p>
      <TargetFields scope={scope} value={target} onValue={setTarget} />
    </RouteButton>
  );
});

export const RemoveRoute = ({ table, route }: { table: RoutingTable; route: Route }) => (
  <RouteButton
    view={table}
    destination={route.destinationCidrBlock}
    removes
    label={t.remove}
    kind="quiet"
    danger
    title={t.removeRouteTitle(route.destinationCidrBlock)}
  >
    <p>{t.removeRouteHint}</p>
  </RouteButton>
);
