// The tenant pages outside the main bundle, as one chunk that is loaded on first use.

import "./routes"; // Keeps the first page in one chunk.
export { Join } from "./account/invitation";
export { Login } from "./account/login";
export { Account } from "./account/page";
export { Activity, Audit } from "./activity";
export { Backups } from "./backups";
export { CHANNEL_CELLS, ChannelPanels, CreateChannel } from "./channels";
export { BUDGET_CELLS, BudgetPanels, CreateBudget } from "./costs/budgets";
export { Costs } from "./costs/page";
export { loadDeclaredPages } from "./declared/pages";
export { Images } from "./images/list";
export { CreateInstance } from "./instances/create";
export { InstanceDetail } from "./instances/detail";
export { Members } from "./members";
export { NatGatewayDetail } from "./nat-gateways/detail";
export { NatGateways } from "./nat-gateways/list";
export { Addresses } from "./networks/addresses";
export { NetworkDetail } from "./networks/detail";
export { Groups } from "./networks/groups";
export { Networks } from "./networks/page";
export { Resources } from "./resources";
export { Snapshots } from "./snapshots";
export { SshKeys } from "./ssh-keys";
export { Volumes } from "./volumes";
export { SignedIn, Welcome } from "./welcome";
export { CreateWorkspaceKey, KEY_CELLS, WorkspaceKeyPanels } from "./workspace-keys";
