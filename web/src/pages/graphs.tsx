// The graphs of an instance or a host: CPU, memory, disk and network over a period.

import { useState } from "preact/hooks";
import { usePolled } from "../api/poll";
import type { MetricsHistory, MetricsPoint, Period } from "../api/resource";
import { Button } from "../components/button";
import { Chart } from "../components/chart";
import { errorMessage } from "../components/dialog";
import { locale } from "../locales";
import { t } from "../locales/tenant";

const PERIODS: readonly Period[] = ["hour", "day", "week", "month"];

const percent = (value: number) => (value / 100).toLocaleString(locale, { style: "percent", maximumFractionDigits: 1 });

function bytes(value: number): string {
  const power = Math.min(t.byteUnits.length - 1, Math.floor(Math.log2(Math.max(1, value)) / 10));
  return `${(value / 1024 ** power).toLocaleString(locale, { maximumFractionDigits: 1 })} ${t.byteUnits[power]}`;
}

const rate = { format: (value: number) => `${bytes(value)}/s`, topOf: (largest: number) => 2 ** Math.ceil(Math.log2(Math.max(1024, largest))) };

interface Props {
  /** The `ref` of the instance or host. */
  of: string;
  /** The top of the memory graph. */
  memoryGB?: number | undefined;
  title?: string;
  /** The text for a period without samples. */
  empty?: string;
}

export function Graphs({ of, memoryGB = 0, title = t.metrics, empty = t.noMetrics }: Props) {
  const [period, setPeriod] = useState<Period>("hour");
  const path = `/providers/rempart.metrics/v1/${of.split("/").slice(2).join("/")}/history?period=${period}`;
  const { now: history, error } = usePolled<MetricsHistory>(path, 60_000);
  const line = (label: string, field: Exclude<keyof MetricsPoint, "at">) => ({ label, valueOf: (point: MetricsPoint) => point[field] });
  return (
    <section>
      <div class="row">
        <h2>{title}</h2>
        <span class="end row" role="group" aria-label={t.period}>
          {PERIODS.map((item) => (
            <Button key={item} kind="tab" pressed={item === period} onClick={() => setPeriod(item)}>
              {t.periods[item]}
            </Button>
          ))}
        </span>
      </div>
      {history?.points.length ? (
        <div class="charts">
          <Chart
            {...history}
            title="CPU"
            lines={[line("", "cpuPercent")]}
            format={percent}
            topOf={(largest) => [10, 20, 50].find((top) => largest <= top) ?? 100}
          />
          <Chart
            {...history}
            title={t.memoryUsed}
            lines={[line("", "memoryBytes")]}
            format={bytes}
            topOf={(largest) => (largest <= memoryGB * 2 ** 30 && memoryGB * 2 ** 30) || rate.topOf(largest)}
          />
          <Chart
            {...history}
            {...rate}
            title={t.disk}
            lines={[line(t.read, "diskReadBytesPerSecond"), line(t.written, "diskWriteBytesPerSecond")]}
          />
          <Chart
            {...history}
            {...rate}
            title={t.network}
            lines={[line(t.received, "networkReceiveBytesPerSecond"), line(t.sent, "networkSendBytesPerSecond")]}
          />
        </div>
      ) : (
        <div class="empty">{error ? errorMessage(error) : history ? empty : t.loading}</div>
      )}
    </section>
  );
}
