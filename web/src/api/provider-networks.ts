// Provider networks as a tenant sees them. SECA's schemas have no room for these status fields.

import type { Network, ProviderNetworkGrant } from "./resource";

export interface ProviderNetworkOffer {
  name: string;
  gateways: string[];
  grant: ProviderNetworkGrant;
}

/** Returns the provider network that a network is bridged to. */
export const bridgedTo = ({ status }: Pick<Network, "status">) =>
  (status as { providerNetwork?: ProviderNetworkOffer } | undefined)?.providerNetwork;
