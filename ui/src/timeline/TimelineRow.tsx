/** A row of the timeline: its name, its bars, and the time that it took. */
import { ChevronDown, ChevronRight } from "lucide-react";
import { type CSSProperties, type ReactNode, useMemo } from "react";
import { readable } from "../logic/json";
import { count, plural } from "../logic/numbers";
import { childOf, isSelected, type Row } from "../logic/rows";
import { beginOf, endOf, othersInWords, tally, titleOf, titleOfGroup, workOf } from "../logic/steps";
import { duration } from "../logic/time";
import { stateOf, stateOfGroup, StateSign } from "../run/StepSign";
import type { Run } from "../run/useRun";
import { Bars, Density, type Placing, Remark } from "./Bars";

interface Props<Kind extends Row["kind"] = Row["kind"]> extends Placing {
  run: Run;
  row: Extract<Row, { kind: Kind }>;
}

export function TimelineRow({ row, ...rest }: Props) {
  if (row.kind === "step") return <StepRow row={row} {...rest} />;
  if (row.kind === "group") return <GroupRow row={row} {...rest} />;
  return (
    <>
      <Name depth={row.depth}>
        <span className="fold" />
        {row.kind === "remark" ? (
          <span className="faint small clip">{row.text}</span>
        ) : (
          <>
            <button type="button" className="json-more small" onClick={() => rest.run.setExtent(row.group, "all")}>
              Show the other {count(row.steps.length)}
            </button>
            {row.steps.every(({ state }) => state === "completed") && (
              <span className="faint small clip">all completed</span>
            )}
          </>
        )}
      </Name>
      <div className="track" />
    </>
  );
}

function StepRow({ run, row: { step, instanceId, depth, isSlowest }, ...placing }: Props<"step">) {
  const child = childOf(step);
  const below = run.tree.open.has(child ?? "");
  const [from, to] = [beginOf(step), endOf(step, placing.now)];
  const selected = isSelected(run.selection, instanceId, step);
  const live = run.liveOf(instanceId, step);
  const isHeld = live?.state === "held";
  const preview = live?.heartbeat?.progress ?? (step.input && readable(step.input));
  const Title = below || step.state === "failed" ? "b" : "span";
  return (
    <>
      <Name depth={depth}>
        {child === undefined ? (
          <span className="fold" />
        ) : (
          <Fold isOpen={below} label={`Steps of ${child}`} onClick={() => run.toggleChild(child)} />
        )}
        <button
          type="button"
          className="choose"
          data-row
          aria-pressed={selected}
          onClick={() => run.select(selected ? undefined : { instanceId, event: step.index })}
        >
          <StateSign state={stateOf(step, run.isCause(instanceId, step), live)} />
          <Title className="clip title">{titleOf(step)}</Title>
          {step.displayName !== undefined && <span className="faint small clip">{step.name}</span>}
          {step.kind === "entity" && <span className="faint small clip">{step.attempts[0]?.instanceId}</span>}
          {step.number !== undefined && <span className="faint small">#{step.number}</span>}
          {preview && <code className="clip">{preview}</code>}
        </button>
      </Name>
      <div className="track">
        <Bars step={step} live={live} {...placing} />
        {(step.attempts.length > 1 || isSlowest || isHeld) && (
          <Remark from={placing.place(from)} to={placing.place(to)}>
            {[
              isHeld && "held",
              isSlowest && `slowest: ${duration(workOf(step))}`,
              step.attempts.length > 1 && plural(step.attempts.length, "attempt"),
            ]
              .filter(Boolean)
              .join(", ")}
          </Remark>
        )}
      </div>
      <span className="number">{step.kind === "event" || step.kind === "rewind" ? "" : duration(to - from)}</span>
    </>
  );
}

function GroupRow({ run, row: { key, steps, extent, depth }, ...placing }: Props<"group">) {
  const sum = tally(steps);
  const [from, to] = useMemo(
    () => [beginOf(steps[0]), steps.reduce((last, step) => Math.max(last, endOf(step, placing.now)), 0)],
    [steps, placing.now],
  );
  const title = useMemo(() => titleOfGroup(steps), [steps]);
  const toggle = () => run.setExtent(key, extent === "closed" ? "notable" : "closed");
  const others = othersInWords(sum);
  return (
    <>
      <Name depth={depth}>
        <button type="button" className="choose" data-row aria-expanded={extent !== "closed"} onClick={toggle}>
          <span className="fold">{extent === "closed" ? <ChevronRight /> : <ChevronDown />}</span>
          <StateSign state={stateOfGroup(sum)} />
          <span className="clip">
            <b>{title}</b>
            <span className="summary soft small clip">
              {sum.failed > 0 && <b className="failed">{count(sum.failed)} failed</b>}
              {sum.failed > 0 && others && " · "}
              {others}
            </span>
          </span>
        </button>
      </Name>
      <div className="track">
        <Density steps={steps} from={from} to={to} {...placing} />
      </div>
      <span className="number">{duration(to - from)}</span>
    </>
  );
}

function Name({ depth, children }: { depth: number; children: ReactNode }) {
  return (
    <div className="name" style={{ "--depth": Math.min(depth, 10) } as CSSProperties}>
      {children}
    </div>
  );
}

function Fold({ isOpen, label, onClick }: { isOpen: boolean; label: string; onClick: () => void }) {
  return (
    <button type="button" className="fold" aria-expanded={isOpen} aria-label={label} onClick={onClick}>
      {isOpen ? <ChevronDown /> : <ChevronRight />}
    </button>
  );
}
