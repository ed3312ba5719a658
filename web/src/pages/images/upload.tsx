// Uploads a disk file or an ISO file as a new image, through a temporary volume.

import { useState } from "preact/hooks";
import { create, createRequest, find, orRemove, problemOf, remove, listFirst } from "../../api/call";
import { createPermission } from "../../api/dry-run";
import { apiPath, asName, collection } from "../../api/path";
import { useLoaded } from "../../api/poll";
import type { Body, Workspace, ResourceWrite } from "../../api/resource";
import { defaultOf, listSkus } from "../../api/skus";
import { DialogButton } from "../../components/dialog";
import { cliIn, command, createSnippets, flag, terraform, type Snippets } from "../../components/commands";
import { NameField, Select, useForm } from "../../components/field";
import { DEFAULT_WORKSPACE } from "../../components/frame";
import { dialog } from "../../components/opening";
import { useLeaveGuard } from "../../components/router";
import { t } from "../../locales/images";
import { HardwareProfileField } from "../hardware-profile";
import { ISO_ANNOTATIONS, hardwareAnnotations } from "./card";

const FORMATS: Record<string, string> = { raw: "raw", img: "raw", qcow2: "qcow2" };
const QCOW = "QFI\xfb";
/** The identifiers of ISO 9660 and UDF, in the first volume descriptor. */
const ISO_SIGNATURES = ["CD001", "BEA01"];
/** The browser holds the whole file in memory to compute its digest. */
const MAX_BYTES = 2 ** 31 - 1;

/** Uploads a file and reports progress. */
function send(path: string, file: File, signal: AbortSignal, onProgress: (progress: number) => void): Promise<void> {
  return new Promise((done, failed) => {
    const request = new XMLHttpRequest();
    request.open("PUT", path);
    request.setRequestHeader("x-rempart-web", "1");
    request.upload.onprogress = ({ loaded, total }) => onProgress(loaded / total);
    signal.addEventListener("abort", () => request.abort());
    request.onabort = () => failed(signal.reason);
    request.onerror = () => failed(new Error(t.unreachable));
    request.onload = () => {
      if (request.status < 300) return done();
      void problemOf(request, request.responseText).then(failed);
    };
    request.send(file);
  });
}

/** Detects a file's format, virtual size and type from its header and extension. */
async function inspect(file: File): Promise<{ format: string; sizeGB: number; isIso: boolean }> {
  const head = new Uint8Array(await file.slice(0, 32).arrayBuffer());
  const isQcow = String.fromCharCode(...head.slice(0, 4)) === QCOW && head.length === 32;
  const format = isQcow ? "qcow2" : (FORMATS[file.name.split(".").at(-1)?.toLowerCase() ?? ""] ?? "raw");
  const bytes = isQcow ? Number(new DataView(head.buffer).getBigUint64(24)) : file.size;
  // A hybrid ISO image is also a valid disk, so the extension .raw takes precedence.
  const isIso = !isQcow && !/\.raw$/i.test(file.name) && ISO_SIGNATURES.includes(await file.slice(0x8001, 0x8006).text());
  return { format, sizeGB: Math.max(1, Math.ceil(bytes / 2 ** 30)), isIso };
}

/** The temporary volume that receives an upload before it becomes an image. */
interface UploadPlan {
  /** The workspace to create if the tenant has none. */
  workspace: ResourceWrite | undefined;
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
    workspace: existing ? undefined : { ref: `${workspaces}/${workspace}`, body: { spec: {} } },
    volume: { ref, body: { spec: { sizeGB, skuRef: { resource: `skus/${sku?.metadata.name}` } } } },
    content: `${apiPath(ref)}/content?format=${format}&encrypt=false&sha256=`,
  };
}

interface ImageOptions {
  cpuArchitecture: string;
  boot: string;
  isIso: boolean;
  hardwareProfile: string;
}

const imageFrom = (source: object, { cpuArchitecture, boot, isIso, hardwareProfile }: ImageOptions): Body => ({
  ...((isIso || hardwareProfile) && { annotations: { ...(isIso && ISO_ANNOTATIONS), ...hardwareAnnotations(hardwareProfile) } }),
  spec: { ...source, cpuArchitecture, boot, initializer: isIso ? "none" : "cloudinit-22" },
});

const imageOf = (volume: string, options: ImageOptions) => imageFrom({ blockStorageRef: { resource: volume } }, options);

async function upload(tenant: string, name: string, options: ImageOptions, file: File, signal: AbortSignal, onProgress: (progress: number) => void) {
  const image = `${collection("images", { tenant })}/${name}`;
  if (await find(image)) throw new Error(t.errors.nameTaken(name));
  if (!crypto.subtle) throw new Error(t.uploadNeedsTls);
  const digest = new Uint8Array(await crypto.subtle.digest("SHA-256", await file.arrayBuffer()));
  const sha256 = [...digest].map((byte) => byte.toString(16).padStart(2, "0")).join("");
  const { workspace, volume, content } = await planUpload(tenant, file);
  const fill = async () => {
    await create(volume.ref, volume.body);
    await orRemove(volume.ref, signal, async () => {
      await send(content + sha256, file, signal, onProgress);
      signal.throwIfAborted();
      await create(image, imageOf(volume.ref, options));
    });
  };
  signal.throwIfAborted();
  await (workspace ? create(workspace.ref, workspace.body).then(() => orRemove(workspace.ref, signal, fill)) : fill());
  await remove(volume.ref);
}

/** Returns the requests that `upload` sends, for display as curl commands. */
const requests = (
  { workspace, volume, content }: UploadPlan,
  image: string,
  options: ImageOptions,
  file: string,
): Snippets["requests"] => [
  ...createSnippets(...(workspace ? [workspace] : []), volume).requests,
  { method: "PUT", path: `${content}$(sha256sum < ${command(file)} | cut -c-64)`, file },
  createRequest(image, imageOf(volume.ref, options)),
  { method: "DELETE", path: apiPath(volume.ref) },
];

export const Upload = dialog(({ tenant }: { tenant: string }) => {
  const { form, set, bind } = useForm({ name: "", architecture: "amd64", boot: "UEFI", hardwareProfile: "" });
  const { name, architecture, boot, hardwareProfile } = form;
  const [file, setFile] = useState<File>();
  const [chosenType, setType] = useState<string>();
  const [progress, setProgress] = useState<number>();
  const plan = useLoaded(() => planUpload(tenant, file), [file]);
  useLeaveGuard(() => progress !== undefined);
  const images = collection("images", { tenant });
  const chosen = (input: HTMLInputElement) => {
    const file = input.files?.[0];
    setFile(file);
    setType(undefined);
    if (file && !name) set({ name: asName(file.name.replace(/\.(qcow2|raw|img|iso)$/i, "")) });
  };
  const detected = useLoaded(() => file && inspect(file), [file]);
  const type = chosenType ?? (detected?.isIso ? "iso" : "disk");
  const isIso = type === "iso";
  const options = { cpuArchitecture: architecture, boot, isIso, hardwareProfile };
  const [shownName, sourceFile] = [name || "debian", file?.name ?? "debian.qcow2"];
  const hardwareFlag = flag("--hardware-profile", hardwareProfile);
  const flags = ["--name", shownName, "--arch", architecture, boot === "BIOS" && "--boot=bios", !isIso && detected?.isIso && "--format=raw", hardwareFlag];
  const disabledReason = !file ? t.noFile : file.size > MAX_BYTES ? t.fileTooLarge : undefined;
  return (
    <DialogButton
      label={t.uploadImage}
      disabledReason={disabledReason}
      requests={[]}
      requires={createPermission(images)}
      snippets={{
        // The CLI creates an ISO image only from a file that it recognises.
        ...((!isIso || detected?.isIso) && { rempart: cliIn({ tenant }, "image", "upload", sourceFile, ...flags) }),
        requests: plan ? requests(plan, `${images}/${shownName}`, options, sourceFile) : [],
        terraform: terraform("image", `${images}/${shownName}`, imageFrom({ sourceFile }, options)),
      }}
      task={({ signal }) => upload(tenant, name, options, file!, signal, setProgress).finally(() => setProgress(undefined))}
    >
      <label class="field">
        <span>{t.imageFile}</span>
        <input type="file" accept=".qcow2,.raw,.img,.iso" onChange={(event) => chosen(event.currentTarget)} />
        <small>{t.imageFileHint}</small>
      </label>
      <NameField {...bind("name")} />
      {detected?.format === "raw" && (
        <Select
          label={t.imageType}
          hint={isIso && t.isoHint}
          options={Object.entries(t.imageTypes)}
          value={type}
          onValue={setType}
        />
      )}
      <Select label={t.architecture} {...bind("architecture")} options={["amd64", "arm64"]} />
      <Select label={t.firmware} hint={t.firmwareHint} {...bind("boot")} options={["UEFI", "BIOS"]} />
      <HardwareProfileField empty={t.defaultHardware} {...bind("hardwareProfile")} />
      {progress !== undefined && <progress value={progress} max={1} aria-label={t.uploadImage} />}
    </DialogButton>
  );
});
