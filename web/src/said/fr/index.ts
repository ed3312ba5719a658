// What the API says, in French: its texts with `{}` for what stands in them. A style test compares them with the API's sources.

import consoles from "./consoles.json";
import networks from "./networks.json";
import progress from "./progress.json";
import refusals from "./refusals.json";
import region from "./region.json";
import signIn from "./sign-in.json";
import storage from "./storage.json";
import uploads from "./uploads.json";

export const table = { ...refusals, ...networks, ...uploads, ...consoles, ...progress, ...region, ...signIn, ...storage };
