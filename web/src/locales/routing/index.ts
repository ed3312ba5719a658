// The UI text of the pages for routes and NAT gateways, on top of the common text.

import { withCommonText } from "..";
import { routing as en } from "./en";
import { routing as fr } from "./fr";

export const t = withCommonText({ en, fr });
