/** The steps of a run as boxes from top to bottom. Steps that overlap stand side by side. Arrows mean order, not dependence. */
import {
  Box,
  ChevronDown,
  Layers,
  Lock,
  type LucideIcon,
  Maximize,
  Minus,
  Pause,
  Play,
  Plus,
  Radio,
  Repeat,
  Rewind,
  Timer,
  Workflow,
  Zap,
} from "lucide-react";
import { Fragment, useEffect, useMemo, useRef, useState } from "react";
import type { RunStep } from "../api/types";
import { readable } from "../logic/json";
import { count, plural } from "../logic/numbers";
import { childOf, divided, firstExtent, groupKey, isSelected, wantedOf } from "../logic/rows";
import {
  beginOf,
  endOf,
  isOpen,
  type Item,
  KINDS,
  lastAttempt,
  othersInWords,
  stagesOf,
  tally,
  titleOf,
  titleOfGroup,
} from "../logic/steps";
import { duration, relative } from "../logic/time";
import { Button } from "../parts/Button";
import { InstanceLink } from "../parts/Links";
import { Status } from "../parts/Status";
import { Clock } from "../parts/Time";
import { useNarrow } from "../parts/useNarrow";
import { useEnd } from "../parts/useNow";
import { stateOf, stateOfGroup, StateSign } from "../run/StepSign";
import type { Run } from "../run/useRun";
import { useZoom } from "./useZoom";

/** Numbers of the first and of the last stages that are drawn initially, and of the boxes side by side. */
const [FIRST_STAGES, LAST_STAGES, BRANCHES_MAX] = [30, 30, 8];
/** Number of further stages or steps that a button adds. */
const MORE = 100;

const ICONS: Record<RunStep["kind"], LucideIcon> = {
  activity: Zap,
  "sub-orchestration": Workflow,
  timer: Timer,
  event: Radio,
  entity: Box,
  lock: Lock,
  suspension: Pause,
  rewind: Rewind,
};

interface Scene {
  run: Run;
  /** Without it, no step is dimmed. */
  admits: ((step: RunStep) => boolean) | undefined;
  now: number;
  /** Ids of the instances from the root to the one whose steps are drawn. */
  path: string[];
}

export function Flow({ run, admits }: Pick<Scene, "run" | "admits">) {
  const { instanceId, createdAt, continuedAt, completedAt, status } = run.instance;
  const now = useEnd(completedAt);
  const canvas = useRef<HTMLElement>(null);
  const content = useMemo(
    () => [run.tree, run.extents, run.selection, admits],
    [run.tree, run.extents, run.selection, admits],
  );
  const { zoomIn, zoomOut, fit } = useZoom(canvas, content);
  const scene = { run, admits, now, path: [instanceId] };
  return (
    <div className="flow">
      <section className="canvas" aria-label="Flow" tabIndex={0} ref={canvas}>
        <div className="series">
          <span className="cap">
            <Play />
            {continuedAt ? "Continued as new" : "Created"} <Clock at={continuedAt ?? createdAt} />
          </span>
          <Stages {...scene} />
          <span className={completedAt ? "wire" : "wire open"} />
          {completedAt ? (
            <span className="cap">
              <Status status={status} /> <Clock at={completedAt} />
            </span>
          ) : (
            <span className="cap open">More steps appear when the code starts them</span>
          )}
        </div>
      </section>
      <div className="row zoom roomy" role="group" aria-label="Zoom">
        <Button className="icon" aria-label="Zoom out" title="Zoom out" onClick={zoomOut}>
          <Minus />
        </Button>
        <Button className="icon" aria-label="Zoom in" title="Zoom in" onClick={zoomIn}>
          <Plus />
        </Button>
        <Button className="icon" aria-label="Fit to window" title="Fit to window" onClick={fit}>
          <Maximize />
        </Button>
      </div>
    </div>
  );
}

/** Returns whether a step is drawn also where those around it are left out. */
function isWanted(step: RunStep, { run, path }: Scene): boolean {
  return step.state === "failed" || isSelected(run.selection, path.at(-1)!, step);
}

function Stages(scene: Scene) {
  const instanceId = scene.path[scene.path.length - 1]!;
  const { tree } = scene.run;
  const steps = tree.steps.get(instanceId)?.items;
  const stages = stagesOf(steps ?? []);
  const [first, setFirst] = useState(FIRST_STAGES);
  if (!steps) return <p className="faint small">{tree.errors.get(instanceId) ?? "Loading…"}</p>;
  const isShown = (place: number) => place < first || place >= stages.length - LAST_STAGES;
  let extra = 0;
  const shown = stages.map(
    (stage, place) => isShown(place) || (stage.flat().some((step) => isWanted(step, scene)) && extra++ < MORE),
  );
  return stages.map((stage, place) => {
    if (shown[place]) return <Stage key={stage[0]![0].index} stage={stage} scene={scene} />;
    if (!shown[place - 1]) return null;
    const left = stages.slice(place, shown.indexOf(true, place)).flat(2).length;
    return (
      <Fragment key={stage[0]![0].index}>
        <span className="wire open" />
        <Button onClick={() => setFirst(place + MORE)}>{plural(left, "more step")}</Button>
      </Fragment>
    );
  });
}

function Stage({ stage, scene }: { stage: Item[]; scene: Scene }) {
  const [most, setMost] = useState(BRANCHES_MAX);
  if (stage.length === 1) {
    return (
      <>
        <span className="wire" />
        <Node item={stage[0]!} scene={scene} />
      </>
    );
  }
  const shown = stage.filter((item, place) => place < most || item.some((step) => isWanted(step, scene)));
  return (
    <>
      <span className="wire short" />
      <div className={stage.some((item) => item.some(isOpen)) ? "parallel open" : "parallel"}>
        {shown.map((item) => (
          <div key={item[0].index} className="branch">
            <Node item={item} scene={scene} />
          </div>
        ))}
        {shown.length < stage.length && (
          <div className="branch">
            <Button onClick={() => setMost(most + MORE)}>{count(stage.length - shown.length)} more</Button>
          </div>
        )}
      </div>
    </>
  );
}

function Node({ item, scene, isMember = false }: { item: Item; scene: Scene; isMember?: boolean }) {
  if (item.length > 1) return <Group steps={item} scene={scene} />;
  const { run, path, now } = scene;
  const [step, child] = [item[0], childOf(item[0])];
  if (child === undefined || !run.tree.open.has(child) || path.includes(child))
    return <StepBox step={step} scene={scene} isMember={isMember} />;
  const state = stateOf(step, run.isCause(path.at(-1)!, step));
  return (
    <div className="nest" data-tone={step.state === "failed" ? "failed" : state[0]}>
      <header>
        <Button className="bare" aria-expanded aria-label={`Steps of ${child}`} onClick={() => run.toggleChild(child)}>
          <ChevronDown />
        </Button>
        <b className="clip">{titleOf(step)}</b>
        <span className="grow clip roomy">
          <InstanceLink hub={run.hub} id={child} />
        </span>
        <span className="faint small number">{duration(endOf(step, now) - beginOf(step))}</span>
        <StateSign state={state} />
      </header>
      <div className="series">
        <Stages {...scene} path={[...path, child]} />
      </div>
    </div>
  );
}

/** The members of a group have one name, so their boxes also have their numbers and inputs. */
function StepBox({ step, scene, isMember }: { step: RunStep; scene: Scene; isMember: boolean }) {
  const { run, admits, now, path } = scene;
  const instanceId = path[path.length - 1]!;
  const [isCause, selected, child] = [
    run.isCause(instanceId, step),
    isSelected(run.selection, instanceId, step),
    childOf(step),
  ];
  const box = useRef<HTMLButtonElement>(null);
  const isPhone = useNarrow();
  // On a phone, scrolling to the cause would hide the error above the flow.
  const isShown = (selected && run.isChosen) || (isCause && !isPhone);
  useEffect(() => {
    if (isShown) box.current?.scrollIntoView({ block: "nearest", inline: "nearest" });
  }, [isShown]);
  const live = run.liveOf(instanceId, step);
  const [state, Icon] = [stateOf(step, isCause, live), ICONS[step.kind]];
  const flag = step.state === "failed" ? "Failed here" : live?.state === "held" ? "Held here" : "Waiting here";
  const choose = () => {
    run.select({ instanceId, event: step.index });
    if (child !== undefined) run.toggleChild(child);
  };
  return (
    <button
      type="button"
      className="box"
      ref={box}
      data-row
      data-tone={state[0]}
      data-unmatched={admits?.(step) === false || undefined}
      aria-current={selected || undefined}
      onClick={choose}
    >
      <span className="tile" title={KINDS[step.kind]}>
        <Icon />
      </span>
      <span>
        <b className="clip">{titleOf(step)}</b>
        <span className="small faint clip">
          {details(step, now)}
          {isMember && step.number !== undefined && ` · #${step.number}`}
        </span>
        {isMember && step.input !== undefined && <code className="small soft clip">{readable(step.input)}</code>}
      </span>
      <StateSign state={state} />
      {isCause && <span className="flag">{flag}</span>}
    </button>
  );
}

function details(step: RunStep, now: number): string {
  const { attempts, dueAt, kind } = step;
  if (dueAt !== undefined && isOpen(step))
    return `${kind === "timer" ? "Due" : `Attempt ${attempts.length + 1}`} ${relative(Date.parse(dueAt), now)}`;
  const kindOrId = kind === "entity" ? lastAttempt(step).instanceId : KINDS[kind];
  const what =
    step.displayName !== undefined ? step.name : attempts.length > 1 ? plural(attempts.length, "attempt") : kindOrId;
  return kind === "event" || kind === "rewind" ? `${what}` : `${what} · ${duration(endOf(step, now) - beginOf(step))}`;
}

function Group({ steps, scene }: { steps: Item; scene: Scene }) {
  const { run, admits, path } = scene;
  const instanceId = path[path.length - 1]!;
  const key = groupKey(instanceId, steps);
  const [more, setMore] = useState(0);
  const sum = tally(steps);
  const wanted = useMemo(
    () => wantedOf(run.tree, instanceId, steps, run.selection),
    [run.tree, instanceId, steps, run.selection],
  );
  const matches = useMemo(() => admits && steps.filter(admits), [steps, admits]);
  const extent = run.extents.get(key) ?? (matches?.length ? "notable" : firstExtent(steps, wanted));
  const state = stateOfGroup(sum);
  const title = titleOfGroup(steps);
  const summary = [sum.failed > 0 && `${count(sum.failed)} failed`, othersInWords(sum)].filter(Boolean).join(", ");
  if (extent === "closed") {
    return (
      <button
        type="button"
        className={steps.rounds ? "box many loop" : "box many"}
        data-row
        aria-expanded={false}
        data-unmatched={matches?.length === 0 || undefined}
        onClick={() => run.setExtent(key, "notable")}
      >
        <span className="tile" title={steps.rounds ? "Loop" : "Many steps"}>
          {steps.rounds ? <Repeat /> : <Layers />}
        </span>
        <span>
          <b className="clip">{title}</b>
          <span className="small faint clip">{summary}</span>
        </span>
        <StateSign state={state} />
      </button>
    );
  }
  const [first, others, ordered] = divided(steps, wanted);
  const all = matches ?? ordered;
  const visible = new Set(matches ? matches.slice(0, BRANCHES_MAX + more) : [...first, ...others.slice(0, more)]);
  const shown = all.filter((step) => visible.has(step));
  return (
    <div className="nest many" data-tone={sum.failed > 0 ? "failed" : state[0]}>
      <header>
        <Button
          className="bare"
          aria-expanded
          aria-label={`Steps of ${title}`}
          onClick={() => run.setExtent(key, "closed")}
        >
          <ChevronDown />
        </Button>
        <b className="clip">{title}</b>
        <span className="faint small grow clip roomy">{summary}</span>
        <StateSign state={state} />
      </header>
      <div className="series">
        {shown.map((step) => (
          <Node key={step.index} item={[step]} scene={scene} isMember />
        ))}
        {shown.length < all.length && (
          <Button onClick={() => setMore(more + MORE)}>{count(all.length - shown.length)} more</Button>
        )}
      </div>
    </div>
  );
}
