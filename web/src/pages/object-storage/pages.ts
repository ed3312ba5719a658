// The pages of S3 accounts, bundled as one chunk that is loaded on first use.

import "../routes"; // Keeps the first page in one chunk.
export { AccountDetail } from "./detail";
export { ACCOUNT_CELLS, CreateAccount } from "./limits";
