// The UI text of passkeys and user accounts, on top of the common text.

import { withCommonText } from "..";
import { account as en } from "./en";
import { account as fr } from "./fr";

export const t = withCommonText({ en, fr });
