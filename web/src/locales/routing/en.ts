// English UI text for the pages for routes and NAT gateways.

export const routing = {
  // NAT gateways
  gatewaysIntro:
    "A NAT gateway lets the instances of its subnets reach the internet from one fixed address. It accepts no inbound connections.",
  noGateways: "No NAT gateways yet. Create one if an external service admits only known addresses.",
  createGateway: "Create NAT gateway",
  subnets: "Subnets",
  addSubnet: "Add subnet",
  usableAddresses: "Addresses",
  subnetBlock: "IPv4 block",
  subnetBlockHint: (network: string, addresses: string) => `A CIDR block inside ${network}. By default, a free one with ${addresses} addresses.`,
  subnetRouteTable: "Route table",
  deleteSubnetHint: "A subnet cannot be deleted while it has network interfaces.",
  reroutingWarning:
    "The default route of the subnets will lead to this gateway, which ends their open connections to the internet. This applies only to the IP version of its public IP.",
  noReroutingNote: "Without a subnet, no route changes. You can add routes later on the network’s page.",
  existingPublicIp: "Existing public IP (optional)",
  existingPublicIpHint:
    "The name of an unattached public IP. By default, an IPv4 address is allocated, and later released with the gateway.",
  noSecurityGroup: "None: allow all connections",
  securityGroupHint: "Its inbound rules must admit the instances, and its outbound rules must allow their destinations.",
  gatewayNotFound: (name: string) => `NAT gateway ${name} does not exist or has been deleted.`,
  showRoutes: "Show routes",
  deleteGatewayHint: "The connections through the gateway end. The default routes that it replaced at its creation are restored.",
  usedByGateway: (name: string) =>
    `This address is used by NAT gateway ${name}. Give the gateway another public IP, or delete it.`,

  // Routes
  networkNotFound: (name: string) => `Network ${name} does not exist or has been deleted.`,
  routeTable: (name: string) => `Route table ${name}`,
  noRouteTables: "This network has no route table.",
  providerNetwork: "Provider network",
  gateways: "Gateways",
  grantedAddresses: "Granted addresses",
  bridgedNote: "The site routes this network, so it has no routes, public IPs or load balancers of its own.",
  routesNote: "The most specific route applies. Traffic within the network needs no route.",
  destinationHint: "A CIDR block or a single address. The default routes are 0.0.0.0/0 and ::/0.",
  target: "Target",
  targetType: "Type of target",
  natGateway: "NAT gateway",
  internetGateway: "Internet gateway",
  instanceTargetHint: "The instance needs IP forwarding in its guest, and security groups that admit the traffic.",
  addressTargetHint: "The private address of an instance or NAT gateway in this network.",
  noTargets: "This workspace has no target of this type.",
  addRoute: "Add route",
  addRouteTitle: (name: string) => `Add a route to table ${name}`,
  enterRoute: "Enter a destination and a target.",
  changeTarget: "Change target",
  changeTargetTitle: (destination: string) => `Change the target of ${destination}`,
  chooseOtherTarget: "Choose another target.",
  changeTargetHint: "Open connections that use this route may end.",
  removeRouteTitle: (destination: string) => `Remove the route to ${destination}?`,
  removeRouteHint: "Its traffic then takes a less specific route, such as the default route, or is dropped if there is none.",
};
