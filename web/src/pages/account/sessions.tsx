// The signed-in user's sessions, in browsers and in the CLI.

import { Problem, call, type Request } from "../../api/call";
import { usePolled } from "../../api/poll";
import type { SessionInfo, SessionList } from "../../api/resource";
import { ErrorNotice } from "../../components/button";
import { DialogButton, errorMessage } from "../../components/dialog";
import { dateTime } from "../../components/format";
import { Table } from "../../components/listing";
import { Section } from "../../components/section";
import { Badge } from "../../components/state";
import { t } from "../../locales/account";

const SESSIONS = "/session/sessions";

function EndSession({ id, device, createdAt }: SessionInfo) {
  const request: Request = { method: "DELETE", path: `${SESSIONS}/${id}` };
  const end = () =>
    call(request).catch((error: unknown) => {
      const hasEnded = error instanceof Problem && error.status === 404;
      if (!hasEnded) throw error;
    });
  return (
    <DialogButton label={t.endSession} kind="quiet" danger task={end}>
      <p>
        <b>{device || t.unknownDevice}</b> · {dateTime(createdAt)}
      </p>
      <p>{t.endSessionHint}</p>
    </DialogButton>
  );
}

export function Sessions() {
  const { now, error } = usePolled<SessionList>(SESSIONS, 5000);
  const endOthers = (
    <DialogButton
      label={t.endOtherSessions}
      danger
      blocked={now?.items.every(({ current }) => current) && t.noOtherSessions}
      task={() => call({ method: "DELETE", path: SESSIONS })}
    >
      <p>{t.endOtherSessionsHint}</p>
    </DialogButton>
  );
  return (
    <Section title={t.sessions} action={endOthers}>
      {error ? <ErrorNotice>{errorMessage(error)}</ErrorNotice> : !now && <p class="waiting">{t.loading}</p>}
      {now && (
        <Table<SessionInfo>
          caption={t.sessions}
          rows={now.items}
          keyOf={({ id }) => id}
          columns={[
            { title: t.device, cell: ({ device }) => device || t.unknownDevice },
            { title: t.kind, cell: ({ client }) => t.sessionClients[client] },
            { title: t.address, cell: ({ address }) => address },
            { title: t.signedInAt, cell: ({ createdAt }) => dateTime(createdAt) },
            { title: t.validUntil, cell: ({ expiresAt }) => dateTime(expiresAt), wide: true },
            { title: "", cell: (session) => (session.current ? <Badge tone="good">{t.thisSession}</Badge> : <EndSession {...session} />) },
          ]}
        />
      )}
    </Section>
  );
}
