// English UI text for the pages for load balancers.

export const balancers = {
  // List and creation
  balancersIntro: "A load balancer spreads TCP and UDP connections over instances. It serves its own network and, with a public IP, external clients.",
  noBalancers: "No load balancers yet. Create one to give several instances one address and one DNS name.",
  createBalancer: "Create load balancer",
  balancerNameHint: (name: string) => `Instances of the network reach it as ${name}.internal.`,
  automatic: "Automatic",
  balancerNetworkHint: "Members and internal clients must be in this network. It defaults to that of the first member, and cannot be changed.",
  clientAddressNote: "Members see the client’s address, so their own security groups must admit the clients on the target port.",
  enterName: "Enter a name.",
  nothingChanged: "Nothing has been changed.",

  // Details
  balancerNotFound: (name: string) => `The load balancer ${name} does not exist or has been deleted.`,
  dnsName: "DNS name",
  nic: "Network interface",
  deleteBalancerHint: "Clients can no longer connect through this load balancer. Its members are not deleted.",

  // Public IPs
  makePublic: "Make public",
  makePublicTitle: (name: string) => `Make ${name} public?`,
  makePublicHint: "Allocates a public IPv4 address. The members’ security groups must then admit external clients on the target port.",
  makeInternal: "Make internal",
  makeInternalTitle: (name: string) => `Make ${name} internal?`,
  makeInternalHint: "All public IPs are detached, so external clients can no longer connect.",
  releaseWarning: (addresses: string) =>
    `The load balancer loses ${addresses}. An address that was allocated for it is released unless it is protected, and you may not get it back.`,
  noStandby: "no standby",
  noStandbyWarning: "No second host can take over the public traffic. If the host that receives it fails, external clients cannot connect.",

  // Ports
  ports: "Ports",
  port: "Port",
  portNumber: (position: number) => `Port mapping ${position}`,
  targetPort: "Target port",
  samePort: "Same",
  protocol: "Protocol",
  protocols: { tcp: "TCP", udp: "UDP", both: "TCP+UDP" },
  portsHint: "Clients connect to the port, and members listen on the target port.",
  enterPort: "Enter a port.",
  addPort: "Add port",
  addPortHint: "A new port gets the members of the first one. An existing port only gets the new target port.",
  remove: "Remove",
  removePort: (port: number) => `Remove port ${port}?`,
  removePortHint: "The port is removed for all protocols, and its connections end.",

  // Members
  members: "Members",
  member: "Member",
  healthyMembers: "Healthy members",
  noMembers: "No members yet. Add an instance, or select instances by label.",
  byLabel: "selected by label",
  showAll: (count: string) => `Show all ${count} members`,
  addMember: "Add member",
  addMemberHint: "An instance or a network interface in the load balancer’s network. It serves every port.",
  drain: "Drain",
  drainMember: (name: string) => `Drain and remove ${name}?`,
  drainHint: "The member is removed from every port and gets no new connections. Its established TCP connections stay open.",
  drainByLabel: "The member labels select this instance. To drain it, remove one of those labels from it.",
  memberLabels: "Member labels",
  memberLabelsHint: "One key=value per line. Every instance of the network that has all these labels is a member too.",
  editMemberLabels: "Edit member labels",
  differsByPort: "The ports have different settings. A change here applies to all of them.",
  memberStates: {
    healthy: "healthy",
    unchecked: "in service",
    checking: "checking",
    refused: "refused",
    unresponsive: "unresponsive",
    stopped: "stopped",
    unusable: "unusable",
    unknown: "unknown",
  },
  memberStateHints: {
    healthy: "",
    unchecked: "This port has no health check.",
    checking: "The first health check has no result yet.",
    refused: "Nothing listens on the checked port.",
    unresponsive: "The guest does not answer in time.",
    stopped: "",
    unusable: "Not the network interface of an instance that the load balancer can reach.",
    unknown: "The instance’s host does not report.",
  },

  // Security group
  securityGroup: "Security group",
  noSecurityGroup: "None",
  securityGroupHint: "Limits the clients of the load balancer. Without any group, every client is admitted.",
  editSecurityGroup: "Change security group",

  // Health checks
  healthCheck: "Health check",
  editHealthCheck: "Edit health check",
  checkMembers: "Check the members",
  checkHint: "The check opens a TCP connection and needs no security group rule. A member that fails gets no new connections.",
  checkFields: { interval: "Interval (seconds)", timeout: "Timeout (seconds)", retry: "Retries", port: "Checked port" },
  checkPortHint: "UDP ports are checked only if you enter a TCP port here.",
  checkSummary: (port: number, interval: number, timeout: number, retries: number) =>
    `TCP ${port} every ${interval} s, timeout ${timeout} s, ${retries} ${retries === 1 ? "retry" : "retries"}`,
};
