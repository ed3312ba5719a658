// The events in an instance's history that the tenant did not request: migrations, and shutdowns for maintenance.

import type { Instance } from "../../api/resource";
import { Table } from "../../components/listing";
import { Section } from "../../components/section";
import { RelativeTime } from "../../components/values";
import { t } from "../../locales/tenant";
import { ApiMessage } from "../../messages";

/** Renders nothing if the history has no such event. */
export function MaintenanceEvents({ view }: { view: Instance }) {
  const events = (view.status?.conditions ?? []).flatMap(({ reason = "", message, lastTransitionAt: at }) => {
    const title = t.maintenanceReasons[reason];
    return title ? { title, message, at } : [];
  });
  if (!events.length) return null;
  return (
    <Section title={t.maintenanceEvents}>
      <Table
        caption={t.maintenanceEvents}
        rows={events}
        keyOf={({ at, title }) => at + title}
        columns={[
          { title: t.date, cell: ({ at }) => <RelativeTime at={at} /> },
          { title: t.event, cell: ({ title }) => <b>{title}</b> },
          { title: t.details, cell: ({ message }) => <ApiMessage>{message}</ApiMessage> },
        ]}
      />
    </Section>
  );
}
