// The UI text of the tenant pages that are loaded on first use, on top of the common text.

import { withCommonText } from "..";
import { tenant as en } from "./en";
import { tenant as fr } from "./fr";

export const t = withCommonText({ en, fr });
