// The English templates by which the console recognises a text that arrives without an id.

import declared from "rempart-api/messages.json";
import { quotaNouns } from "../quota-nouns";
import texts from "./texts.json";

/**
 * `texts` has the messages that are stored, or that hosts and guests report, with `{}` for each argument. `declared` is generated from
 * the calls of `message!`, because the audit trail keeps any refusal as a plain text.
 */
export const catalogues = [texts, declared, quotaNouns("en")];
