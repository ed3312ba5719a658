// The detail page of an instance: state, access, graphs, volumes, backups, network and activity.

import { useEffect, useState } from "preact/hooks";
import { find } from "../../api/call";
import { managerOf } from "../../api/managed";
import { collection, nameOf, resolve } from "../../api/path";
import { useLoaded } from "../../api/poll";
import type { Instance, Nic, PublicIp, SecurityGroup, Sku, Volume } from "../../api/resource";
import { awaitsUpload } from "../../api/uploads";
import { useWatch } from "../../api/watch";
import { Link, ErrorNotice } from "../../components/button";
import { Commands } from "../../components/commands";
import { gigabytes } from "../../components/format";
import { Table } from "../../components/listing";
import { pageUrl } from "../../components/page-link";
import { ResourceLink } from "../../components/resource";
import { navigate, type Params } from "../../components/router";
import { Explanation, State } from "../../components/state";
import { Warnings } from "../../components/warnings";
import { kindTitle } from "../../locales/kinds";
import { t } from "../../locales/tenant";
import { RecentActivity } from "../activity";
import { Attach, Detach } from "../attach";
import { Graphs } from "../graphs";
import { AllowedTraffic, groupRefsOf } from "../networks/rules";
import { TakeSnapshot } from "../snapshots";
import { NewVolume } from "../volumes";
import { PasswordNotice } from "./access";
import { canStop, powerSnippets, consolePermission, nicsOf, uploadBlocker, volumesOf } from "./actions";
import { InstanceBackups } from "./backups";
import { Copyable, HowToConnect } from "./connect";
import { Delete } from "./delete";
import { Facts } from "./facts";
import { bootsWindows, hardwareProfileOf, hasSataDisk } from "./hardware";
import { launchNotes } from "./launch";
import { loginName } from "./login";
import { MaintenanceEvents } from "./maintenance";
import { Nics } from "./nics";
import { PowerButton, Start } from "./power";
import { Rebuild } from "./rebuild";
import { Rescue, RescueNotice, onlyReportsRescue } from "./rescue";

export function InstanceDetail({ params }: { params: Params }) {
  const { tenant = "", workspace = "", name = "" } = params;
  const scope = { tenant, workspace };
  const ref = `${collection("instances", scope)}/${name}`;
  const [parts, setParts] = useState<string[]>([]);
  const { items, refs, current, problem } = useWatch([ref, ...parts]);
  const view = items.get(ref) as unknown as Instance | undefined;
  const nicRefs = view ? nicsOf(view) : [];
  const volumeRefs = view ? volumesOf(view) : [];
  const nics = nicRefs.flatMap((item) => (items.get(item) as unknown as Nic) ?? []);
  const publicIpsOf = (nic: Nic) => (nic.spec.publicIpRefs ?? []).flatMap((item) => resolve(item, scope, "public-ips") ?? []);
  const addressRefs = nics.flatMap(publicIpsOf);
  const groupRefs = view ? nics.flatMap((nic) => groupRefsOf(view, nic, scope)) : [];
  const wanted = [...new Set([...nicRefs, ...volumeRefs, ...addressRefs, ...groupRefs])].slice(0, 60);
  useEffect(() => {
    if (view && wanted.join() !== parts.join()) setParts(wanted);
  }, [wanted.join(), Boolean(view)]);
  useEffect(() => () => void launchNotes.delete(ref), []);
  const skuRef = view && `seca.compute/v1/tenants/${tenant}/skus/${nameOf(view.spec.skuRef.resource)}`;
  const size = useLoaded(() => (skuRef ? find<Sku>(skuRef) : undefined), [skuRef]);
  const inside = `/t/${tenant}/w/${workspace}/instances`;
  if (!view) {
    return (
      <>
        <h1>{name}</h1>
        <ErrorNotice>{problem?.message}</ErrorNotice>
        {current && !problem ? (
          <p>
            {t.instanceNotFound(name)} <a href={inside}>{kindTitle("instance")}</a>
          </p>
        ) : (
          !problem && <p class="waiting">{t.loading}</p>
        )}
      </>
    );
  }
  const on = view.status?.powerState === "on";
  const manager = managerOf(view);
  const isWindows = bootsWindows(view);
  const sataVolume = hasSataDisk(hardwareProfileOf(view)) ? volumeRefs[0] : undefined;
  // Windows identifies a disk by its serial number alone.
  const diskPrefix = (volume: string) =>
    isWindows ? "" : `/dev/disk/by-id/${volume === sataVolume ? "ata-QEMU_HARDDISK_" : "virtio-"}`;
  const notes = launchNotes.get(ref);
  const groupsOf = (nic: Nic) => {
    const groups = groupRefsOf(view, nic, scope).map((item) => items.get(item) as unknown as SecurityGroup | undefined);
    return groups.every((group) => group !== undefined) ? groups : undefined;
  };
  const exposed = nics.flatMap((nic) =>
    publicIpsOf(nic).flatMap((item) => {
      const address = (items.get(item) as unknown as PublicIp | undefined)?.status?.ipAddress;
      return address ? { address, groups: groupsOf(nic) } : [];
    }),
  );
  return (
    <>
      <div class="row title">
        <h1>{name}</h1>
        <State view={view} />
        <span class="end row">
          {on && (
            <Link class={isWindows ? "plain" : "main"} href={`${inside}/${name}/terminal`} requires={consolePermission(view)}>
              {t.serialConsole}
            </Link>
          )}
          {on && (
            <Link class={isWindows ? "main" : "plain"} href={`${inside}/${name}/screen`} requires={consolePermission(view)}>
              {t.graphicalConsole}
            </Link>
          )}
          {!manager && (
            <>
              {!on && <Start view={view} />}
              {on && <PowerButton action="restart" view={view} />}
              {canStop(view) && <PowerButton action="stop" view={view} />}
              <Rescue view={view} />
              <Rebuild view={view} />
              <Delete view={view} onDone={() => navigate(inside)} />
            </>
          )}
        </span>
      </div>
      {manager && (
        <div class="notice">
          <p>{t.managedInstance}</p>
          <a href={pageUrl(manager)}>{t.openEndpoint(nameOf(manager))}</a>
        </div>
      )}
      <RescueNotice view={view} />
      {!onlyReportsRescue(view) && <Explanation view={view} />}
      <Warnings warnings={notes?.warnings} />
      {notes?.password && (
        <div class="notice busy">
          <PasswordNotice user={loginName(view)} password={notes.password} />
        </div>
      )}
      {!on && !manager && !awaitsUpload(view) && <Commands of={t.powerActions.start} snippets={powerSnippets("start", view)} />}
      {!manager && <HowToConnect view={view} exposed={exposed} isLoading={wanted.some((item) => !refs.has(item) && !volumeRefs.includes(item))} />}
      <Facts
        view={view}
        nics={nics}
        publicAddresses={exposed.map(({ address }) => address)}
        size={size}
        boot={items.get(volumeRefs[0] ?? "") as unknown as Volume | undefined}
      />
      <Graphs of={ref} memoryGB={size?.spec.ram} />
      <section>
        <div class="row">
          <h2>{kindTitle("block-storage")}</h2>
          {!manager && (
            <span class="end row">
              <TakeSnapshot of={view} blocked={uploadBlocker(view)} />
              <Attach view={view} />
              <NewVolume {...scope} instance={view} />
            </span>
          )}
        </div>
        <Table
          caption={kindTitle("block-storage")}
          rows={volumeRefs}
          keyOf={(item) => item}
          columns={[
            {
              title: t.name,
              cell: (item) => <a href={`/t/${tenant}/w/${workspace}/volumes?search=${nameOf(item)}`}>{nameOf(item)}</a>,
            },
            { title: t.size, cell: (item) => sizeOf(items.get(item) as unknown as Volume | undefined) },
            {
              title: isWindows ? t.diskSerial : t.devicePath,
              cell: (item) => <DiskName view={items.get(item) as unknown as Volume | undefined} prefix={diskPrefix(item)} />,
            },
            {
              title: "",
              cell: (item) => (item === volumeRefs[0] ? t.bootVolume : !manager && <Detach view={view} volume={item} />),
            },
          ]}
        />
      </section>
      {!manager && <InstanceBackups view={view} />}
      <Nics view={view} nics={nics} scope={scope} />
      {nics.map((nic) => {
        const groups = groupsOf(nic);
        return (
          groups && (
            <section key={nic.metadata.ref}>
              <h2>{nics.length > 1 ? `${t.allowedTraffic} · ${nic.metadata.name}` : t.allowedTraffic}</h2>
              <AllowedTraffic groups={groups} />
            </section>
          )
        );
      })}
      <MaintenanceEvents view={view} />
      <RecentActivity tenant={tenant} about={`workspaces/${workspace}/instances/${name}`} metadata={view.metadata} />
      {!manager && (
        <p>
          <ResourceLink view={view}>{t.editYaml}</ResourceLink>
        </p>
      )}
    </>
  );
}

/** Returns the size of a volume, which is the requested one until its disk exists. */
const sizeOf = (view: Volume | undefined) => view && gigabytes(view.status?.sizeGB || view.spec.sizeGB);

function DiskName({ view, prefix }: { view: Volume | undefined; prefix: string }) {
  const serial = view?.status?.serial;
  return serial ? <Copyable text={prefix + serial} /> : null;
}
