/** The figures of a task hub, each with its chart. */
import { Link } from "@tanstack/react-router";
import type { ReactNode } from "react";
import type { Overview, Values } from "../api/types";
import { compact, count, latency } from "../logic/numbers";
import { knownSeries, totalOf } from "../logic/series";
import { SparkBars, SparkLine } from "../parts/Spark";
import { Clock } from "../parts/Time";

export function Figures({ hub, data }: { hub: string; data: Overview }) {
  const series = knownSeries(data);
  const total = (rates: Values) => totalOf(rates, series.stepSeconds);
  const { latencies = {}, knownSince } = data;
  const [started, failed, completed] = [total(series.started), total(series.failed), total(series.completed)];
  const { queued = 0, held = 0 } = data.hubs.find(({ name }) => name === hub) ?? {};
  const figure = (title: string, value: string, remark: string, chart: ReactNode) => (
    <>
      <h2>{title}</h2>
      <p>
        <strong>{value}</strong>
        {remark}
      </p>
      {chart}
      <span className="span">
        <Clock at={series.from} />
        now
      </span>
    </>
  );
  const times = (title: string, p50: Values, p99: Values, ms50?: number, ms99?: number) => (
    <div className="card figure">
      {figure(title, latency(ms99), `p50: ${latency(ms50)}`, <SparkLine values={p99} second={p50} />)}
    </div>
  );
  return (
    <section className="figures" aria-label="Figures">
      <div className="card figure">
        {figure(
          "Started",
          count(started),
          `${compact(started / Math.max(1, series.started.length * series.stepSeconds))} per second`,
          <SparkBars values={series.started} />,
        )}
      </div>
      <div className="card figure" data-tone={failed > 0 ? "failed" : undefined}>
        {figure(
          "Failed or terminated",
          count(failed),
          failed > 0 ? `${compact((100 * failed) / (failed + completed))}% of finished runs` : "",
          <SparkBars values={series.failed} />,
        )}
      </div>
      <Link to="/hubs/$hub/workers" params={{ hub }} className="card figure">
        {figure(
          "Waiting work",
          count(queued + held),
          held > 0 ? `${count(held)} held by limits` : "now",
          <SparkLine values={series.queued} />,
        )}
      </Link>
      {times(
        "Queue time, p99",
        series.dispatchP50Ms,
        series.dispatchP99Ms,
        latencies.dispatchP50Ms,
        latencies.dispatchP99Ms,
      )}
      {times(
        "Execution time, p99",
        series.turnaroundP50Ms,
        series.turnaroundP99Ms,
        latencies.turnaroundP50Ms,
        latencies.turnaroundP99Ms,
      )}
      {knownSince !== undefined && (
        <p className="soft small known-since">
          These figures only cover the time since <Clock at={knownSince} />. Nodes keep them for six hours, or until
          they restart.
        </p>
      )}
    </section>
  );
}
