// The UI text of the pages for images, on top of the common text.

import { withCommonText } from "..";
import { images as en } from "./en";
import { images as fr } from "./fr";

export const t = withCommonText({ en, fr });
