// The route table. The pages that a tenant sees first are in the main bundle; the others are loaded on demand.

import type { Route } from "../components/router";
import { Instances } from "./instances/list";
import { Overview } from "./overview";

const tenant = () => import("./tenant");
const endpoints = () => import("./endpoints/pages");
const balancers = () => import("./balancers/pages");
const region = () => import("./region/pages");

let styles: Promise<unknown> | undefined;

/** Fetches `style/pages.css` once. After a failure, the next page tries again. */
const loadStyles = () =>
  (styles ??= new Promise((onload, failed) => {
    const href = document.querySelector<HTMLMetaElement>("meta[name=page-styles]")?.content;
    const onerror = () => ((styles = undefined), failed(new Error("the styles could not be loaded")));
    document.head.append(Object.assign(document.createElement("link"), { rel: "stylesheet", href, onload, onerror }));
  }));

const onDemand: readonly Route[] = [
  ["/t/:tenant/w/:workspace/new-instance", () => tenant().then((file) => file.CreateInstance)],
  ["/t/:tenant/w/:workspace/instances/:name", () => tenant().then((file) => file.InstanceDetail)],
  [
    "/t/:tenant/w/:workspace/instances/:name/terminal",
    () => import("./instances/serial-console").then((file) => file.SerialConsole),
  ],
  [
    "/t/:tenant/w/:workspace/instances/:name/screen",
    () => import("./instances/graphical-console").then((file) => file.GraphicalConsole),
  ],
  ["/t/:tenant/w/:workspace/volumes", () => tenant().then((file) => file.Volumes)],
  ["/t/:tenant/w/:workspace/snapshots", () => tenant().then((file) => file.Snapshots)],
  ["/t/:tenant/w/:workspace/backups", () => tenant().then((file) => file.Backups)],
  ["/t/:tenant/w/:workspace/networks", () => tenant().then((file) => file.Networks)],
  ["/t/:tenant/w/:workspace/networks/:name", () => tenant().then((file) => file.NetworkDetail)],
  ["/t/:tenant/w/:workspace/groups", () => tenant().then((file) => file.Groups)],
  ["/t/:tenant/w/:workspace/addresses", () => tenant().then((file) => file.Addresses)],
  ["/t/:tenant/w/:workspace/nat-gateways", () => tenant().then((file) => file.NatGateways)],
  ["/t/:tenant/w/:workspace/nat-gateways/:name", () => tenant().then((file) => file.NatGatewayDetail)],
  ["/t/:tenant/w/:workspace/load-balancers", () => balancers().then((file) => file.Balancers)],
  ["/t/:tenant/w/:workspace/load-balancers/:name", () => balancers().then((file) => file.BalancerDetail)],
  ["/t/:tenant/w/:workspace/certificates", () => balancers().then((file) => file.Certificates)],
  ["/t/:tenant/w/:workspace/certificates/:name", () => balancers().then((file) => file.CertificateDetail)],
  ["/t/:tenant/w/:workspace/endpoints", () => endpoints().then((file) => file.Endpoints)],
  ["/t/:tenant/w/:workspace/endpoints/:name", () => endpoints().then((file) => file.EndpointDetail)],
  ["/t/:tenant/w/:workspace/resources", () => tenant().then((file) => file.Resources)],
  ["/t/:tenant/images", () => tenant().then((file) => file.Images)],
  ["/t/:tenant/ssh-keys", () => import("./ssh-keys").then((file) => file.SshKeys)],
  ["/t/:tenant/members", () => tenant().then((file) => file.Members)],
  ["/t/:tenant/activity", () => tenant().then((file) => file.Activity)],
  // A separate chunk, which includes the YAML library.
  ["/document", () => import("./document").then((file) => file.Document)],
  ["/region", () => region().then((file) => file.Status)],
  ["/region/hosts", () => region().then((file) => file.Hosts)],
  ["/region/hosts/:name", () => region().then((file) => file.HostDetail)],
  ["/region/migrations", () => region().then((file) => file.Migrations)],
  ["/region/tenants", () => region().then((file) => file.Tenants)],
  ["/region/tenants/:name", () => region().then((file) => file.TenantDetail)],
  ["/region/catalogue", () => region().then((file) => file.Catalogue)],
  ["/region/pools", () => region().then((file) => file.Pools)],
  ["/region/backups", () => region().then((file) => file.BackupTargets)],
  ["/region/controllers", () => region().then((file) => file.Controllers)],
  ["/region/resources", () => tenant().then((file) => file.Resources)],
  ["/region/audit", () => tenant().then((file) => file.Audit)],
  ["/region/users", () => region().then((file) => file.Users)],
  ["/account", () => tenant().then((file) => file.Account)],
  ["/login", () => tenant().then((file) => file.Login)],
  ["/join", () => tenant().then((file) => file.Join)],
  ["/welcome", () => tenant().then((file) => file.Welcome)],
  ["/signed-in", () => tenant().then((file) => file.SignedIn)],
];

export const routes: readonly Route[] = [
  ["/t/:tenant", async () => Overview],
  ["/t/:tenant/w/:workspace/instances", async () => Instances],
  ...onDemand.map(([path, load]): Route => [path, () => Promise.all([load(), loadStyles()]).then(([page]) => page)]),
];
