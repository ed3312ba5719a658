// Offers the catalogue's distributions as images of a new instance, and pulls the chosen one before the launch.

import { useEffect, useRef, useState } from "preact/hooks";
import { create, createRequest, find, get } from "../../api/call";
import { change, withSpec } from "../../api/change";
import { checkPermission, createPermission } from "../../api/dry-run";
import { apiPath, collection, metadataOf } from "../../api/path";
import type { DistributionList, Image } from "../../api/resource";
import { Button } from "../../components/button";
import { cliIn, type Snippets } from "../../components/commands";
import { t } from "../../locales/tenant";
import { ApiMessage, localiseMessage } from "../../messages";

const POLL_MS = 1000;
const REFRESH = "weekly";

export const needsPull = (image: Image | undefined) => image !== undefined && image.status.state !== "active";

/** Returns the images that pulling would add to the `existing` ones; none if the user may not create images. */
export async function listPullable(tenant: string, existing: readonly Image[]): Promise<Image[]> {
  const images = collection("images", { tenant });
  const [{ items }, refusal] = await Promise.all([
    get<DistributionList>("/providers/rempart.catalogue/v1/distributions"),
    checkPermission(createPermission(images)),
  ]);
  return items.flatMap(({ name, annotations, spec: { source, ...spec } }) => {
    // A running or failed download of the same file is continued. Any other image keeps its name.
    const hides = (image: Image) => (image.spec.source?.url === source?.url ? !needsPull(image) : image.metadata.name === name);
    if (refusal || !source || existing.some(hides)) return [];
    const ref = `${images}/${name}`;
    return {
      metadata: { ...metadataOf(ref), ref } as Image["metadata"],
      annotations,
      spec: { ...spec, source: { ...source, ...(source.checksum.includes("://") && { refresh: REFRESH }) } },
      status: { state: "pending", sizeMB: 0, conditions: [] },
    } satisfies Image;
  });
}

const pullBody = (image: Image) => withSpec(image, { blockStorageRef: undefined });

/** Puts the pull of `image`, if it needs one, before the snippets of a launch. */
export function withPull(image: Image | undefined, launch: Snippets): Snippets {
  if (!image || !needsPull(image)) return launch;
  const { name, ref } = image.metadata;
  const pull = cliIn(image.metadata, "image", "pull", name, image.spec.source?.refresh && `--refresh=${REFRESH}`);
  return {
    ...(launch.rempart && { rempart: `${pull}\n${launch.rempart}` }),
    requests: [createRequest(ref, pullBody(image)), ...launch.requests],
  };
}

async function startPull(image: Image): Promise<void> {
  const { ref } = image.metadata;
  const existing = await find<Image>(ref);
  if (!existing) return create(ref, pullBody(image));
  if (existing.status.state !== "error") return;
  await change<Image>(ref, (now) => {
    const source = { ...now.spec.source, trigger: `after version ${now.metadata.resourceVersion}` };
    return withSpec(now, { source });
  });
}

/** Returns a function that pulls an image, and the display of its progress. */
export function usePull() {
  const [current, setCurrent] = useState<Image>();
  const isWanted = useRef(false);
  const cancel = () => void (isWanted.current = false);
  useEffect(() => cancel, []);
  /** Resolves to the active image, or to `undefined` if the user has cancelled or left the page. The download then continues. */
  const pull = async (image: Image): Promise<Image | undefined> => {
    isWanted.current = true;
    setCurrent(image);
    try {
      await startPull(image);
      for (;;) {
        await new Promise((done) => setTimeout(done, POLL_MS));
        const now = await get<Image>(apiPath(image.metadata.ref));
        if (!isWanted.current) return undefined;
        if (!needsPull(now)) return now;
        if (now.status.state === "error") throw new Error(await localiseMessage(now.status.conditions[0]?.message ?? "error"));
        setCurrent(now);
      }
    } finally {
      setCurrent(undefined);
    }
  };
  const progress = current && (
    <>
      <div class="notice busy" role="status">
        <p>
          <ApiMessage id={current.status.messageId}>{current.status.conditions[0]?.message}</ApiMessage>
        </p>
        <small>{t.launchAfterPull}</small>
      </div>
      <Button onClick={cancel}>{t.cancel}</Button>
    </>
  );
  return { pull, progress };
}
