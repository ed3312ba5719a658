// Uploads into volumes. A volume is incomplete, and cannot be used, until its upload has been verified.

import type { Instance, Volume } from "./resource";

/** The reasons that an instance reports while one of its volumes is incomplete. */
const UPLOAD_REASONS = ["AwaitingUpload", "VerifyingUpload", "UploadMismatch"];

/** Returns the state of a volume's upload, unless that is complete or there is none. */
export function unfinishedUpload({ status }: Volume) {
  const state = status?.upload?.state;
  return state === "complete" ? undefined : state;
}

/** Returns whether an instance has an incomplete volume. */
export const awaitsUpload = ({ status }: Instance) => UPLOAD_REASONS.includes(status?.conditions?.[0]?.reason ?? "");
