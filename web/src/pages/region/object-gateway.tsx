// The health of the object gateway and the results of its last check, on its derived pages. Its explanation lists the problems.

import type { ObjectGateway } from "../../api/resource";
import { Fact } from "../../components/fact";
import { dateTime } from "../../components/format";
import { Section } from "../../components/section";
import { Badge } from "../../components/state";
import { Chips } from "../../components/values";
import { withCommonText } from "../../locales";
import { en, fr } from "../../locales/object-gateways";

const t = withCommonText({ en, fr });

const TONES = { unknown: "busy", healthy: "good", degraded: "busy", unavailable: "bad" } as const;

export const GATEWAY_CELLS = {
  HEALTH: ({ status: { health } }: ObjectGateway) => <Badge tone={TONES[health]}>{t.healthStates[health]}</Badge>,
};

const lines = (texts: string[] | undefined) => (texts?.length ? texts.map((text) => <div key={text}>{text}</div>) : "–");

export const GatewayPanels = ({ view: { spec, status } }: { view: ObjectGateway }) => (
  <>
    <dl class="facts">
      <Fact term={t.openEndpoints}>{lines(status.openEndpoints)}</Fact>
      <Fact term={t.adminEndpoints}>{lines(spec.adminEndpoints)}</Fact>
      <Fact term={t.internalEndpoint}>{spec.internalEndpoint}</Fact>
      <Fact term={t.region}>{spec.region}</Fact>
      <Fact term={t.certificateExpiry}>{status.certificateExpiresAt && dateTime(status.certificateExpiresAt)}</Fact>
    </dl>
    {status.unknownAccounts && (
      <Section title={t.unknownAccounts}>
        <p>{t.unknownAccountsHint}</p>
        <Chips texts={status.unknownAccounts} />
      </Section>
    )}
  </>
);
