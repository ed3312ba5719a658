// The operator's page of one tenant: its owners, and its usage against its quota. Operators may not read the tenant's resources.

import { apiPath, tenantRef } from "../../api/path";
import { usePolled } from "../../api/poll";
import { quotaLabel, usageOf } from "../../api/quota";
import type { Tenant } from "../../api/resource";
import { ErrorNotice } from "../../components/button";
import { errorMessage } from "../../components/dialog";
import { Fact } from "../../components/fact";
import { dateTime, formatList } from "../../components/format";
import { Meter } from "../../components/meter";
import { ResourceLink } from "../../components/resource";
import type { Params } from "../../components/router";
import { Section } from "../../components/section";
import { Explanation } from "../../components/state";
import { t } from "../../locales/region";
import { COUNTED, Owners, Quota, Suspend, TenantState } from "./tenants";

const POLL_MS = 2000;

export function TenantDetail({ params: { name = "" } }: { params: Params }) {
  const { now: view, error } = usePolled<Tenant>(apiPath(tenantRef(name)), POLL_MS);
  const usage = usageOf(view);
  return (
    <>
      <div class="row title">
        <h1>{name}</h1>
        {view && (
          <>
            <TenantState view={view} />
            <span class="end row">
              <Owners view={view} />
              <Quota view={view} />
              <Suspend view={view} />
            </span>
          </>
        )}
      </div>
      {error ? <ErrorNotice>{errorMessage(error)}</ErrorNotice> : !view && <p class="waiting">{t.loading}</p>}
      {view && (
        <>
          <Explanation view={view} />
          <dl class="facts">
            <Fact term={t.owners}>{formatList(view.spec.owners)}</Fact>
            <Fact term={t.created}>{view.metadata.createdAt && dateTime(view.metadata.createdAt)}</Fact>
          </dl>
          <Section title={t.usage}>
            <div class="meters">
              {COUNTED.flatMap((what) => {
                const amount = usage[what];
                return amount ? <Meter key={what} label={quotaLabel(what)} used={amount.used} limit={amount.limit} /> : [];
              })}
            </div>
          </Section>
          <p class="row">
            <a href={`/region/audit?tenant=${encodeURIComponent(name)}`}>{t.nav.audit}</a>·
            <ResourceLink view={view}>{t.editYaml}</ResourceLink>
          </p>
        </>
      )}
    </>
  );
}
