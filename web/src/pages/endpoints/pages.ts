// The pages for model endpoints, as one chunk that is loaded on first use.

export { EndpointDetail } from "./detail";
export { Endpoints } from "./list";
