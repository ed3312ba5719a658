// The UI text of the operator pages, which tenants never load, on top of the common text.

import { withCommonText } from "..";
import { region as en } from "./en";
import { region as fr } from "./fr";

export const t = withCommonText({ en, fr });
