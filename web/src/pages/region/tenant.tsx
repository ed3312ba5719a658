// The operator's page of one tenant: its owners, and its usage against its quota. Operators may not read the tenant's resources.

import { apiPath, tenantRef } from "../../api/path";
import { usePolled } from "../../api/poll";
import type { Tenant } from "../../api/resource";
import { ErrorNotice } from "../../components/button";
import { errorMessage } from "../../components/dialog";
import { dateTime, formatList } from "../../components/format";
import { Meter } from "../../components/meter";
import { ResourceLink } from "../../components/resource";
import type { Params } from "../../components/router";
import { Explanation } from "../../components/state";
import { t } from "../../locales/region";
import { COUNTED, Owners, Quota, Suspend, TenantState } from "./tenants";

const POLL_MS = 2000;

export function TenantDetail({ params: { name = "" } }: { params: Params }) {
  const { now: view, error } = usePolled<Tenant>(apiPath(tenantRef(name)), POLL_MS);
  const usage = view?.status?.usage ?? {};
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
            <div>
              <dt>{t.owners}</dt>
              <dd>{formatList(view.spec.owners)}</dd>
            </div>
            <div>
              <dt>{t.created}</dt>
              <dd>{view.metadata.createdAt && dateTime(view.metadata.createdAt)}</dd>
            </div>
          </dl>
          <section>
            <h2>{t.usage}</h2>
            <div class="meters">
              {COUNTED.flatMap((what) => {
                const amount = usage[what];
                return amount ? <Meter key={what} label={t.quotas[what]} used={amount.used} limit={amount.limit} /> : [];
              })}
            </div>
          </section>
          <p class="row">
            <a href={`/region/audit?search=${encodeURIComponent(`tenants/${name}/`)}`}>{t.nav.audit}</a>·
            <ResourceLink view={view}>{t.editYaml}</ResourceLink>
          </p>
        </>
      )}
    </>
  );
}
