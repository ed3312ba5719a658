// The text of prices and of the pages for costs.

import { withCommonText } from "..";
import { costs as en } from "./en";
import { costs as fr } from "./fr";

export const t = withCommonText({ en, fr });
