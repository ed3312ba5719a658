// The pages for load balancers and their certificates, as one chunk that is loaded on first use.

import "../routes"; // Keeps the first page in one chunk.
export { CertificateDetail } from "../certificates/detail";
export { Certificates } from "../certificates/list";
export { BalancerDetail } from "./detail";
export { Balancers } from "./list";
