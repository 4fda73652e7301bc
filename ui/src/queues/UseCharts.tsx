/** The use of a task queue in the last 15 minutes, against its present limits. */
import { useQuery } from "@tanstack/react-query";
import { queueSeries } from "../api/queries";
import type { Queue, Values } from "../api/types";
import { compact } from "../logic/numbers";
import { readRate } from "../logic/queues";
import { Chart, type Line } from "../parts/Chart";
import { Loaded } from "../parts/ErrorNote";

export function UseCharts({ hub, queue: { name, settings } }: { hub: string; queue: Queue }) {
  const rate = readRate(settings.rate);
  return (
    <section>
      <div className="section-head">
        <h2>Usage over time</h2>
        <span className="soft">The last 15 minutes, with the current limits</span>
      </div>
      <Loaded query={useQuery(queueSeries(hub, name))}>
        {({ from, stepSeconds, waiting, running, perSecond }) => {
          const chart = (title: string, label: string, values: Values, limit?: number) => {
            const lines: Line[] = [{ label, values, colour: "--chart", filled: true }];
            if (limit !== undefined)
              lines.push({ label: "limit", values: values.map(() => limit), colour: "--edge", dashed: true });
            return <Chart title={title} lines={lines} from={from} stepSeconds={stepSeconds} format={compact} />;
          };
          return (
            <div className="charts">
              {chart("Backlog", "waiting", waiting)}
              {chart("Concurrency", "running", running, settings.concurrency)}
              {chart(
                `Work items per ${rate.unit}`,
                "dispatched",
                perSecond.map((value) => value && value * rate.seconds),
                rate.limit,
              )}
            </div>
          );
        }}
      </Loaded>
    </section>
  );
}
