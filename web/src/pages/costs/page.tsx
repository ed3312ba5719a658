// The statement of a month, for one tenant or for all. Every amount is the server's; nothing is added up here.

import { useEffect, useState } from "preact/hooks";
import { Problem, get } from "../../api/call";
import type { Statement } from "../../api/resource";
import { ErrorNotice } from "../../components/button";
import { Commands, command } from "../../components/commands";
import { errorMessage } from "../../components/dialog";
import { Select } from "../../components/field";
import { money } from "../../components/format";
import { setQuery, useUrl, type Params } from "../../components/router";
import { Section } from "../../components/section";
import { Badge } from "../../components/state";
import { t } from "../../locales/costs";
import { BILLING, usePrices } from "../price";
import { Breakdown, groupingTitle, itemTitle } from "./breakdown";
import { CloseMonth } from "./close";
import { isMonth, monthName, monthOf, monthsSpanning, utcTime } from "./months";

const TONES = { open: "off", held: "busy", closed: "good" } as const;
const FORMATS = ["CSV", "JSON", "FOCUS"];

interface Loaded {
  /** The statement, with the request that it answers. Both stay while the next one loads. */
  statement?: Statement;
  path?: string;
  grouping?: string;
  error?: unknown;
}

/** Loads a statement. It is not polled, because the server reads all usage records of the month for each request. */
function useStatement(path: string, grouping: string): Loaded & { reload: () => void } {
  const [loaded, setLoaded] = useState<Loaded>({});
  const [round, setRound] = useState(0);
  useEffect(() => {
    const controller = new AbortController();
    get<Statement>(withGrouping(path, grouping), controller.signal).then(
      (statement) => setLoaded({ statement, path, grouping }),
      (error: unknown) => controller.signal.aborted || setLoaded({ error }),
    );
    return () => controller.abort();
  }, [path, grouping, round]);
  return { ...loaded, reload: () => setRound(round + 1) };
}

const withGrouping = (path: string, groupBy: string) => `${path}?${new URLSearchParams({ groupBy })}`;

/** Returns whether usage is still being counted. */
const isRunning = ({ month, until }: Statement) => monthOf(until) === month;

/** Without a tenant in the URL, this is the operators' page. */
export function Costs({ params: { tenant } }: { params: Params }) {
  const query = useUrl().searchParams;
  const groupings = tenant ? ["workspace", "item"] : ["tenant", "workspace", "item"];
  const [month] = query.getAll("month").filter(isMonth);
  const grouping = query.getAll("by").find((by) => groupings.includes(by) || /^label:./.test(by)) ?? groupings[0]!;
  const path = `${BILLING}${tenant ? `/tenants/${tenant}` : ""}/statements/${month ?? "current"}`;
  const { statement: latest, error, reload, ...answered } = useStatement(path, grouping);
  const statement = answered.path === path ? latest : undefined;
  // The server's clock decides which month is the current one.
  const [current, setCurrent] = useState(monthOf(Date.now()));
  useEffect(() => void (statement && isRunning(statement) && setCurrent(statement.month)), [statement]);
  const isForbidden = error instanceof Problem && error.status === 403;
  const labels = statement?.labelKeys.map((key) => `label:${key}`) ?? [];
  const [hasClosed, setHasClosed] = useState(false);
  useEffect(() => {
    // Closing a month removes the button that had the focus.
    if (hasClosed && document.activeElement === document.body) document.getElementById("main")?.focus({ preventScroll: true });
  }, [statement]);
  return (
    <>
      <h1>{t.nav.costs}</h1>
      {!isForbidden && (
        <div class="row tools">
          <Select
            label={t.month}
            value={month ?? current}
            onValue={(chosen) => setQuery({ month: chosen === current ? undefined : chosen })}
            options={monthsSpanning([current, month ?? current, latest?.firstMonth ?? current]).map((one) => [one, monthName(one)] as const)}
          />
          <Select
            label={t.groupBy}
            value={grouping}
            onValue={(by) => setQuery({ by: by === groupings[0] ? undefined : by })}
            options={[...new Set([...groupings, ...labels, grouping])].map((one) => [one, groupingTitle(one)] as const)}
          />
        </div>
      )}
      <ErrorNotice>{error ? (isForbidden && tenant ? t.administratorsOnly : errorMessage(error)) : undefined}</ErrorNotice>
      {!statement ? (
        !error && <p class="waiting">{t.loading}</p>
      ) : (
        <>
          <div class="row">
            <StateSummary statement={statement} isOperator={!tenant} />
            {!tenant && statement.state === "held" && (
              <span class="end">
                <CloseMonth month={statement.month} onDone={() => (setHasClosed(true), reload())} />
              </span>
            )}
          </div>
          {statement.totals.length ? <Totals statement={statement} /> : <NoCosts statement={statement} isOperator={!tenant} />}
          <UnobservedPeriods statement={statement} />
          {statement.totals.length > 0 && (
            <Section title={t.breakdown}>
              {answered.grouping === grouping ? (
                <Breakdown key={grouping} groups={statement.groups} grouping={grouping} hasForecast={isRunning(statement)} />
              ) : (
                <p class="waiting">{t.loading}</p>
              )}
              {statement.unpricedItems.length > 0 && <small>{t.unpricedItems(statement.unpricedItems.map(itemTitle).join(", "))}</small>}
              {statement.incomplete && <small>{t.incomplete}</small>}
              <small>{t.notAnInvoice}</small>
            </Section>
          )}
          {statement.totals.length + statement.unpricedItems.length > 0 && (
            <Downloads path={path.replace(/current$/, statement.month)} until={statement.until} />
          )}
          <Commands
            snippets={{
              rempart: command("rempart", "statement", "show", month, ...(tenant ? ["-t", tenant] : ["--all-tenants"]), "--by", grouping),
              requests: [{ method: "GET", path: withGrouping(path, grouping) }],
            }}
          />
        </>
      )}
    </>
  );
}

interface Props {
  statement: Statement;
  isOperator?: boolean;
}

function StateSummary({ statement, isOperator }: Props) {
  const { state, until, unobserved } = statement;
  const texts = {
    open: isRunning(statement) ? t.countedUntil(utcTime(until)) : t.aboutToClose,
    held: `${isOperator ? t.heldForOperator : t.heldForTenant}${unobserved.length ? "" : ` ${t.heldByEarlierMonth}`}`,
    closed: t.statementIsFinal,
  };
  return (
    <div role="status">
      <Badge tone={TONES[state]}>{t.statementStates[state]}</Badge>
      <p>{texts[state]}</p>
    </div>
  );
}

function Totals({ statement }: Props) {
  const figure = (label: string, amount: string, currency: string) => (
    <div class="meter">
      <span>{label}</span>
      <b>{money(amount, currency)}</b>
    </div>
  );
  return statement.totals.map(({ amount, forecast, currency }) => (
    <div key={currency} class="meters">
      {figure(isRunning(statement) ? t.costSoFar : t.cost, amount, currency)}
      {isRunning(statement) && figure(t.monthForecast, forecast, currency)}
    </div>
  ));
}

function NoCosts({ statement, isOperator }: Props) {
  const prices = usePrices();
  const hasNoPrices = prices?.length === 0;
  const { unpricedItems } = statement;
  return (
    <div class="empty">
      <p>{t.noCosts}</p>
      {hasNoPrices && <p>{isOperator ? t.noPricesForOperator : t.noPricesForTenant}</p>}
      {hasNoPrices && isOperator && (
        <div class="row centred">
          <a class="plain" href="/region/catalogue">
            {t.priceSkus}
          </a>
          <a class="plain" href="/manual/operating/prices.html">
            {t.pricesGuide}
          </a>
        </div>
      )}
      {Boolean(prices?.length && unpricedItems.length) && <p>{t.unpricedItems(unpricedItems.map(itemTitle).join(", "))}</p>}
    </div>
  );
}

function UnobservedPeriods({ statement: { unobserved, state } }: Props) {
  if (!unobserved.length) return null;
  return (
    <div class={state === "closed" ? "notice" : "notice busy"}>
      <p>{t.unobservedPeriods}</p>
      <ul class="plain">
        {unobserved.map(({ from, to, waived }) => (
          <li key={from}>{t.labelled(t.period(utcTime(from), utcTime(to)), waived ? t.periodWaived : t.periodCharged)}</li>
        ))}
      </ul>
    </div>
  );
}

/** Plain links, which the session cookie authenticates. The browser streams a file of any size to disk. Its lines end where the totals do. */
function Downloads({ path, until }: { path: string; until: string }) {
  return (
    <Section title={t.downloads}>
      <div class="row">
        {FORMATS.map((format) => (
          <a key={format} class="plain" download href={`${path}/lines?${new URLSearchParams({ format: format.toLowerCase(), until })}`}>
            {format}
          </a>
        ))}
      </div>
      <small>{t.downloadsHint}</small>
    </Section>
  );
}
