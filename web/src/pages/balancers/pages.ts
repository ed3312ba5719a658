// The pages for load balancers, as one chunk that is loaded on first use.

export { BalancerDetail } from "./detail";
export { Balancers } from "./list";
