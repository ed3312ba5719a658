// The text, routes and props that the sections of an S3 account's page share.

import { apiPath } from "../../api/path";
import type { ObjectStorageAccount } from "../../api/resource";
import { cliIn, type command } from "../../components/commands";
import { withCommonText } from "../../locales";
import { en, fr } from "../../locales/s3-accounts";

export const t = withCommonText({ en, fr });

export interface SectionProps {
  view: ObjectStorageAccount;
  /** Whether the user may change the account. A section shows no buttons otherwise. */
  mayChange: boolean;
}

/** Returns the path of one of the routes that SECA's extension lacks. */
export const accountPath = ({ metadata }: ObjectStorageAccount, route: string) =>
  apiPath(`${metadata.ref.replace(/^[^/]+\/[^/]+/, "rempart.objectstorage/v1")}/${route}`);

/** Returns the CLI command for a verb on the account. */
export const accountCommand = ({ metadata }: ObjectStorageAccount, verb: string, ...args: Parameters<typeof command>) =>
  cliIn(metadata, "s3", verb, metadata.name, ...args);
