// The UI text of the pages for model endpoints, on top of the common text.

import { withCommonText } from "..";
import { endpoints as en } from "./en";
import { endpoints as fr } from "./fr";

export const t = withCommonText({ en, fr });
