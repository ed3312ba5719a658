// The main properties of an instance, with the controls that change them.

import { managerOf } from "../../api/managed";
import { nameOf } from "../../api/path";
import { isProtected } from "../../api/protection";
import type { Instance, Nic, Sku, Volume } from "../../api/resource";
import { Fact } from "../../components/fact";
import { ago, dateTime, elapsed } from "../../components/format";
import { t } from "../../locales/tenant";
import { ProtectionButton } from "../protection";
import { CdButtons, cdOf, hasDriverDrive } from "./cd";
import { Copyable } from "./connect";
import { GroupsOf } from "./groups";
import { ChangeHardware, hardwareProfileOf, hasWatchdog } from "./hardware";
import { Labels } from "./labels";
import { Resize } from "./resize";
import { describeSize } from "./sizes";

interface FactsProps {
  view: Instance;
  nics: Nic[];
  publicAddresses: string[];
  size: Sku | undefined;
  boot: Volume | undefined;
}

export function Facts({ view, nics, publicAddresses, size, boot }: FactsProps) {
  const { metadata, spec, status } = view;
  const isManaged = Boolean(managerOf(view));
  // A volume that was restored, or installed from an ISO image, has no source image.
  const image = boot?.spec.sourceImageRef?.resource ?? boot?.annotations?.["rempart.original-image"];
  return (
    <dl class="facts">
      {publicAddresses.length > 0 && (
        <Fact term={t.publicIp}>
          {publicAddresses.map((item) => (
            <Copyable key={item} text={item} />
          ))}
        </Fact>
      )}
      {nics.length > 0 && (
        <Fact term={t.privateIps}>
          {nics
            .flatMap((nic) => nic.status?.addresses ?? [])
            .map((item) => (
              <Copyable key={item} text={item} />
            ))}
        </Fact>
      )}
      <Fact term={t.size}>
        {size ? describeSize(size.spec) : nameOf(spec.skuRef.resource)} {!isManaged && <Resize view={view} />}
      </Fact>
      <Fact term={t.hardware}>
        {t.hardwareProfiles[hardwareProfileOf(view)]}
        {hasWatchdog(view) && `, ${t.withWatchdog}`} {!isManaged && <ChangeHardware view={view} />}
      </Fact>
      {boot?.status?.tpm && <Fact term="TPM">{t.tpmOnBootVolume}</Fact>}
      <Fact term={t.zone}>{spec.zone}</Fact>
      <Fact term={t.image}>{nameOf(image ?? "")}</Fact>
      {!isManaged && !status?.rescue && (
        <Fact term="CD">
          {cdOf(view) || t.none} <CdButtons view={view} kind="quiet" />
        </Fact>
      )}
      {!isManaged && !status?.rescue && hasDriverDrive(view) && (
        <Fact term={t.driverCd}>
          {cdOf(view, true) || t.none} <CdButtons view={view} kind="quiet" drivers />
        </Fact>
      )}
      {nics.length > 0 && (
        <div>
          <dt>{t.securityGroup}</dt>
          {nics.map((nic) => (
            <GroupsOf key={nic.metadata.ref} nic={nic} />
          ))}
          {spec.securityGroupRef && <dd>{t.onEveryNic(nameOf(spec.securityGroupRef.resource))}</dd>}
        </div>
      )}
      <Fact term={t.deletionProtection}>
        {t.protectionStates[isProtected(view) ? "on" : "off"]} {!isManaged && <ProtectionButton view={view} />}
      </Fact>
      <div>
        <dt>{t.labels}</dt>
        <Labels view={view} isEditable={!isManaged} />
      </div>
      <div>
        <dt>{t.created}</dt>
        <dd title={dateTime(metadata.createdAt ?? "")}>{ago(metadata.createdAt)}</dd>
      </div>
      {status?.powerStateSince && (
        <div>
          <dt>{t.powerSince[status.powerState]}</dt>
          <dd title={dateTime(status.powerStateSince)}>{elapsed(status.powerStateSince)}</dd>
        </div>
      )}
    </dl>
  );
}
