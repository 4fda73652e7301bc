/** A version, the number of its open instances, and its state. */
import type { VersionRow } from "../api/types";
import { NOT_ENDED, term } from "../logic/filter";
import { visible } from "../logic/phrase";
import { Count } from "../parts/Count";
import { Sign } from "../parts/Status";

export function Version({ of: { version } }: { of: { version?: string } }) {
  if (version === undefined) return <span className="faint">no version</span>;
  return (
    <bdi className="tag version" title={version}>
      {visible(version, "name")}
    </bdi>
  );
}

/** Links to exactly the instances that were counted. */
export function Open({ hub, row }: { hub: string; row: { name?: string; version?: string; open: number } }) {
  const { name, version, open } = row;
  const named = name === undefined ? "" : `${term("name", name)} `;
  const exact = version === undefined ? "version:none" : term("version", version);
  return <Count hub={hub} q={`${named}${exact} ${NOT_ENDED}`} value={open} />;
}

const PILLS = {
  active: ["running", "Active"],
  "no-worker": ["warn", "No worker"],
  drained: ["completed", "Drained"],
  unknown: ["pending", "Unknown"],
} as const;

export function State({ state }: Pick<VersionRow, "state">) {
  const [tone, word] = PILLS[state];
  return (
    <span className="pill" data-tone={tone}>
      <Sign tone={tone} />
      {word}
    </span>
  );
}
