// French API messages by id. `../translate.ts` describes the placeholders.

import { quotaNouns } from "../quota-nouns";
import balancers from "./balancers.json";
import billing from "./billing.json";
import certificates from "./certificates.json";
import consoles from "./consoles.json";
import endpoints from "./endpoints.json";
import errors from "./errors.json";
import failover from "./failover.json";
import gateway from "./gateway.json";
import migrations from "./migrations.json";
import networks from "./networks.json";
import notifications from "./notifications.json";
import objectStorage from "./object-storage.json";
import permissions from "./permissions.json";
import progress from "./progress.json";
import providerNetworks from "./provider-networks.json";
import region from "./region.json";
import routing from "./routing.json";
import signIn from "./sign-in.json";
import storage from "./storage.json";
import upgrades from "./upgrades.json";
import uploads from "./uploads.json";
import workflows from "./workflows.json";
import workspaceKeys from "./workspace-keys.json";

export const messages = {
  ...quotaNouns("fr"),
  ...errors,
  ...networks,
  ...providerNetworks,
  ...routing,
  ...balancers,
  ...billing,
  ...notifications,
  ...certificates,
  ...permissions,
  ...uploads,
  ...consoles,
  ...progress,
  ...region,
  ...signIn,
  ...storage,
  ...objectStorage,
  ...migrations,
  ...failover,
  ...endpoints,
  ...gateway,
  ...upgrades,
  ...workflows,
  ...workspaceKeys,
};
