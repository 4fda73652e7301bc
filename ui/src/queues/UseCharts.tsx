/** The use of a task queue against its limits over time. The server keeps no such series, so the page collects them. */
import { useState } from "react";
import type { Queue } from "../api/types";
import { compact } from "../logic/numbers";
import { readRate, type Sample, STEP_SECONDS, valuesOf, withSample } from "../logic/queues";
import { Chart, type Line } from "../parts/Chart";

type Value = (queue: Queue) => number | undefined;

export function UseCharts({ queue, asOf }: { queue: Queue; asOf: string }) {
  const [samples, setSamples] = useState<Sample[]>(() => withSample([], asOf, queue));
  const [sampledAt, setSampledAt] = useState(asOf);
  if (sampledAt !== asOf) {
    setSampledAt(asOf);
    setSamples(withSample(samples, asOf, queue));
  }
  const from = new Date(samples[0]!.step * STEP_SECONDS * 1_000).toISOString();
  const chart = (title: string, label: string, used: Value, limit?: Value) => {
    const lines: Line[] = [{ label, values: valuesOf(samples, used), colour: "--running", filled: true }];
    const limits = limit ? valuesOf(samples, limit) : [];
    if (limits.some((it) => it !== null)) lines.push({ label: "limit", values: limits, colour: "--failed" });
    return <Chart title={title} lines={lines} from={from} stepSeconds={STEP_SECONDS} format={compact} />;
  };
  const { unit, seconds } = readRate(queue.settings.rate);
  const rateLimit: Value = ({ settings }) => {
    const rate = readRate(settings.rate);
    return rate.limit && (rate.limit * seconds) / rate.seconds;
  };
  const countsInstances = queue.settings.instances !== undefined || samples.some((it) => it.queue.instances > 0);
  return (
    <section>
      <div className="section-head">
        <h2>Use over time</h2>
        <span className="soft">Recorded while this page is open, for up to 10 minutes</span>
      </div>
      <div className="charts">
        {chart(
          "Concurrency",
          "running",
          (it) => it.running,
          (it) => it.settings.concurrency,
        )}
        {chart(`Work items per ${unit}`, "handed out", (it) => it.perSecond * seconds, rateLimit)}
        {countsInstances &&
          chart(
            "Instances",
            "begun",
            (it) => it.instances,
            (it) => it.settings.instances,
          )}
        {chart("Backlog", "waiting", (it) => it.waiting)}
      </div>
    </section>
  );
}
