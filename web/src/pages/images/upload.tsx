// Uploads a disk file as a new image, through a temporary volume.

import { useState } from "preact/hooks";
import { create, createRequest, find, problemOf, remove, listFirst } from "../../api/call";
import { createPermission } from "../../api/dry-run";
import { apiPath, asName, collection } from "../../api/path";
import type { Body, Workspace, ResourceWrite } from "../../api/resource";
import { defaultOf, listSkus } from "../../api/skus";
import { DialogButton } from "../../components/dialog";
import { cliIn, command, createSnippets, terraform, type Snippets } from "../../components/commands";
import { Select, NameField } from "../../components/field";
import { DEFAULT_WORKSPACE } from "../../components/frame";
import { t } from "../../locales/images";

const FORMATS: Record<string, string> = { raw: "raw", img: "raw", qcow2: "qcow2" };
const QCOW = "QFI\xfb";
/** The browser holds the whole file in memory to compute its digest. */
const MAX_BYTES = 2 ** 31 - 1;

/** Uploads a file and reports progress. */
function send(path: string, file: File, onProgress: (progress: number) => void): Promise<void> {
  return new Promise((done, failed) => {
    const request = new XMLHttpRequest();
    request.open("PUT", path);
    request.setRequestHeader("x-rempart-web", "1");
    request.upload.onprogress = ({ loaded, total }) => onProgress(loaded / total);
    request.onerror = () => failed(new Error(t.unreachable));
    request.onload = () => {
      if (request.status < 300) return done();
      void problemOf(request, request.responseText).then(failed);
    };
    request.send(file);
  });
}

/** Detects a file's format and virtual size from its header and extension. */
async function inspect(file: File): Promise<{ format: string; sizeGB: number }> {
  const head = new Uint8Array(await file.slice(0, 32).arrayBuffer());
  const isQcow = String.fromCharCode(...head.slice(0, 4)) === QCOW && head.length === 32;
  const format = isQcow ? "qcow2" : (FORMATS[file.name.split(".").at(-1)?.toLowerCase() ?? ""] ?? "raw");
  const bytes = isQcow ? Number(new DataView(head.buffer).getBigUint64(24)) : file.size;
  return { format, sizeGB: Math.max(1, Math.ceil(bytes / 2 ** 30)) };
}

/** The temporary volume that receives an upload before it becomes an image. */
interface UploadPlan {
  /** The workspace to create if the tenant has none. */
  workspace: ResourceWrite[];
  volume: ResourceWrite;
  /** The upload path, to which the digest must be appended. */
  content: string;
}

async function planUpload(tenant: string, file: File | undefined): Promise<UploadPlan> {
  const { format, sizeGB } = file ? await inspect(file) : { format: "qcow2", sizeGB: 10 };
  const sku = defaultOf(await listSkus("block-storages", tenant));
  const workspaces = collection("workspaces", { tenant });
  const existing = (await listFirst<Workspace>(workspaces)).find(({ metadata }) => !metadata.deletedAt);
  const workspace = existing?.metadata.name ?? DEFAULT_WORKSPACE;
  const ref = `${collection("block-storages", { tenant, workspace })}/upload-${crypto.getRandomValues(new Uint32Array(2)).join("")}`;
  return {
    workspace: existing ? [] : [{ ref: `${workspaces}/${workspace}`, body: { spec: {} } }],
    volume: { ref, body: { spec: { sizeGB, skuRef: { resource: `skus/${sku?.metadata.name}` } } } },
    content: `${apiPath(ref)}/content?format=${format}&sha256=`,
  };
}

const imageOf = (volume: string, cpuArchitecture: string): Body => ({
  spec: { blockStorageRef: { resource: volume }, cpuArchitecture, initializer: "cloudinit-22" },
});

async function upload(tenant: string, name: string, architecture: string, file: File, onProgress: (progress: number) => void) {
  const image = `${collection("images", { tenant })}/${name}`;
  if (await find(image)) throw new Error(t.errors.nameTaken(name));
  if (!crypto.subtle) throw new Error(t.uploadNeedsTls);
  const digest = new Uint8Array(await crypto.subtle.digest("SHA-256", await file.arrayBuffer()));
  const sha256 = [...digest].map((byte) => byte.toString(16).padStart(2, "0")).join("");
  const { workspace, volume, content } = await planUpload(tenant, file);
  for (const { ref, body } of [...workspace, volume]) await create(ref, body);
  try {
    await send(content + sha256, file, onProgress);
    await create(image, imageOf(volume.ref, architecture));
  } catch (error) {
    await remove(volume.ref).catch(() => {});
    throw error;
  }
  await remove(volume.ref);
}

/** Returns the requests that `upload` sends, for display as curl commands. */
const requests = (
  { workspace, volume, content }: UploadPlan,
  image: string,
  architecture: string,
  file: string,
): Snippets["requests"] => [
  ...createSnippets(...workspace, volume).requests,
  { method: "PUT", path: `${content}$(sha256sum < ${command(file)} | cut -c-64)`, file },
  createRequest(image, imageOf(volume.ref, architecture)),
  { method: "DELETE", path: apiPath(volume.ref) },
];

export function Upload({ tenant }: { tenant: string }) {
  const [name, setName] = useState("");
  const [file, setFile] = useState<File>();
  const [architecture, setArchitecture] = useState("amd64");
  const [progress, setProgress] = useState<number>();
  const [plan, setPlan] = useState<UploadPlan>();
  const load = (file: File | undefined) => void planUpload(tenant, file).then(setPlan, () => {});
  const images = collection("images", { tenant });
  const chosen = (input: HTMLInputElement) => {
    const file = input.files?.[0];
    setFile(file);
    load(file);
    if (file && !name) setName(asName(file.name.replace(/\.(qcow2|raw|img)$/i, "")));
  };
  const disabledReason = !file ? t.noFile : file.size > MAX_BYTES ? t.fileTooLarge : undefined;
  return (
    <DialogButton
      label={t.uploadImage}
      disabledReason={disabledReason}
      requires={createPermission(images)}
      onOpen={() => load(file)}
      snippets={{
        rempart: cliIn(
          { tenant },
          "image",
          "upload",
          file?.name ?? "debian.qcow2",
          "--name",
          name || "debian",
          "--arch",
          architecture,
        ),
        requests: plan ? requests(plan, `${images}/${name || "debian"}`, architecture, file?.name ?? "debian.qcow2") : [],
        terraform: terraform("image", `${images}/${name || "debian"}`, {
          spec: { sourceFile: file?.name ?? "debian.qcow2", cpuArchitecture: architecture, initializer: "cloudinit-22" },
        }),
      }}
      task={() => upload(tenant, name, architecture, file!, setProgress).finally(() => setProgress(undefined))}
    >
      <label class="field">
        <span>{t.imageFile}</span>
        <input type="file" accept=".qcow2,.raw,.img" onChange={(event) => chosen(event.currentTarget)} />
        <small>{t.imageFileHint}</small>
      </label>
      <NameField value={name} onValue={setName} />
      <Select label={t.architecture} value={architecture} onValue={setArchitecture} options={["amd64", "arm64"]} />
      {progress !== undefined && <progress value={progress} max={1} aria-label={t.uploadImage} />}
    </DialogButton>
  );
}
