// The sentences that describe audit entries.

import { withCommonText } from "..";
import { activity as en } from "./en";
import { activity as fr } from "./fr";

export const t = withCommonText({ en, fr });
