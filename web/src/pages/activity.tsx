// The audit log of an instance, a tenant or the whole installation.

import { useEffect, useState } from "preact/hooks";
import { get } from "../api/call";
import { membersPath } from "../api/path";
import { useLoaded } from "../api/poll";
import type { AuditEntry, AuditPage, Metadata, TenantMemberList } from "../api/resource";
import { useTick } from "../api/tick";
import { errorMessage } from "../components/dialog";
import { ErrorNotice } from "../components/button";
import { Table } from "../components/listing";
import { setQuery, useUrl, type Params } from "../components/router";
import { Search } from "../components/search";
import { Section } from "../components/section";
import { Badge } from "../components/state";
import { RelativeTime } from "../components/values";
import { ApiMessage } from "../messages";
import { t as activity } from "../locales/activity";
import { t } from "../locales/tenant";
import { KnownMembers, RequestSentences, refOf } from "./activity-sentence";

const SCOPE = "rempart.audit/v1";

/** Identifies the request of an entry. Several refused requests can share a log index. */
const requestOf = ({ index, requestId }: AuditEntry) => `${index} ${requestId}`;

/** A table of audit entries, with one row for each request. */
function Entries({ rows, of, tenant }: { rows: AuditEntry[]; of: string; tenant: string | undefined }) {
  const members = useLoaded(() => (tenant ? get<TenantMemberList>(membersPath(tenant)) : undefined), [tenant]);
  const requests = new Map<string, AuditEntry[]>();
  for (const entry of rows) requests.set(requestOf(entry), [entry, ...(requests.get(requestOf(entry)) ?? [])]);
  return (
    <Table
      caption={of}
      rows={[...requests.values()] as [AuditEntry, ...AuditEntry[]][]}
      keyOf={([first]) => requestOf(first)}
      columns={[
        {
          title: t.action,
          cell: (entries) => (
            <>
              <KnownMembers.Provider value={members?.items ?? []}>
                <RequestSentences entries={entries} />
              </KnownMembers.Provider>
              {!entries[0].accepted && (
                <>
                  <Badge tone="bad">{t.rejected}</Badge>{" "}
                  <small>
                    <ApiMessage>{entries[0].reason}</ApiMessage>
                  </small>
                </>
              )}
            </>
          ),
        },
        {
          title: t.date,
          number: true,
          cell: ([{ at, address }]) => (
            <div>
              <RelativeTime at={at} />
              {address && <small class="caption">{activity.fromAddress(address)}</small>}
            </div>
          ),
        },
      ]}
    />
  );
}

function AuditLog({ tenant, title }: { tenant?: string | undefined; title: string }) {
  const path = `/providers/${SCOPE}${tenant ? `/tenants/${tenant}` : ""}/entries`;
  const tick = useTick();
  const query = useUrl().searchParams;
  const [subject, actor, before, about] = ["search", "actor", "before", "tenant"].map((name) => query.get(name) ?? "");
  const [page, setPage] = useState<AuditPage>();
  const [problem, setProblem] = useState<string>();
  useEffect(() => {
    const controller = new AbortController();
    const parameters = new URLSearchParams({
      limit: "50",
      ...(subject && { subject }),
      // The control plane's own actions are shown under the product's name.
      ...(actor && (/^rempart$/i.test(actor.trim()) ? { actor: "system" } : { who: actor })),
      ...(about && { tenant: about }),
      ...(before && { before }),
    });
    get<AuditPage>(`${path}?${parameters}`, controller.signal).then(
      (page) => (setPage(page), setProblem(undefined)),
      (error: unknown) => controller.signal.aborted || setProblem(errorMessage(error)),
    );
    return () => controller.abort();
  }, [path, subject, actor, before, about, tick]);
  return (
    <>
      <h1>{title}</h1>
      <div class="row tools">
        <Search name="search" label={t.filterByResource} hint={t.filterByResource} page="before" />
        <Search name="actor" label={t.filterByUser} hint={t.filterByUser} page="before" />
      </div>
      {about && !tenant && (
        <p class="note">
          {activity.ofTenant(about)} <a href={location.pathname}>{activity.showAllTenants}</a>
        </p>
      )}
      <ErrorNotice>{problem}</ErrorNotice>
      {page?.incomplete && <p class="notice busy">{t.auditIncomplete}</p>}
      {page ? (
        page.items.length ? (
          <Entries key={tenant} rows={page.items} of={title} tenant={tenant} />
        ) : (
          <div class="empty">{t.noResults}</div>
        )
      ) : (
        !problem && <p class="waiting">{t.loading}</p>
      )}
      <nav class="row" aria-label={t.pagination}>
        {before && (
          <button type="button" onClick={() => setQuery({ before: undefined })}>
            {t.newest}
          </button>
        )}
        {page?.before !== undefined && (
          <button type="button" onClick={() => setQuery({ before: String(page.before) })}>
            {t.older}
          </button>
        )}
      </nav>
    </>
  );
}

export const Activity = ({ params }: { params: Params }) => <AuditLog tenant={params.tenant} title={t.nav.activity} />;

export const Audit = () => <AuditLog title={t.nav.audit} />;

/** The latest audit entries for one resource. Renders nothing if the user may not read them. */
export function RecentActivity({ tenant, about, metadata }: { tenant: string; about: string; metadata: Metadata }) {
  const { resourceVersion: version, createdAt = "" } = metadata;
  // Earlier entries are about a deleted resource of the same name.
  const query = new URLSearchParams({ limit: "100", subject: about, since: createdAt });
  const path = `/providers/${SCOPE}/tenants/${tenant}/entries?${query}`;
  const page = useLoaded(() => get<AuditPage>(path), [about, version, useTick()]);
  // The search also finds longer names: web-10 for web-1.
  const rows = page?.items.filter((entry) => refOf(entry)?.endsWith(`/${about}`)).slice(0, 10) ?? [];
  if (!rows.length) return null;
  return (
    <Section title={t.nav.activity}>
      <Entries key={tenant} rows={rows} of={t.nav.activity} tenant={tenant} />
    </Section>
  );
}
