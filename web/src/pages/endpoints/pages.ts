// The pages for model endpoints, as one chunk that is loaded on first use.

import "../routes"; // Keeps the first page in one chunk.
export { EndpointDetail } from "./detail";
export { Endpoints } from "./list";
