// The operator pages, bundled as one chunk that is loaded on first use.

import "../routes"; // Keeps the first page in one chunk.
export { Users } from "../account/users";
export { BackupTargets } from "./backup-targets";
export { Catalogue } from "./catalogue";
export { Controllers } from "./controllers";
export { HostDetail } from "./host";
export { Hosts } from "./hosts";
export { Migrations } from "./migrations";
export { GATEWAY_CELLS, GatewayPanels } from "./object-gateway";
export { Pools } from "./pools";
export { ProviderNetworkPanels } from "./provider-network";
export { Status } from "./status";
export { TenantDetail } from "./tenant";
export { Tenants } from "./tenants";
