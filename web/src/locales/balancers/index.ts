// The UI text of the pages for load balancers and their certificates, on top of the common text.

import { withCommonText } from "..";
import { balancers as en } from "./en";
import { balancers as fr } from "./fr";

export const t = withCommonText({ en, fr });
