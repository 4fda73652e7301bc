/** The problems of the cluster with advice, worst first. */
import { Advice } from "./Advice";
import { Prose } from "./Prose";
import type { Finding } from "../api/types";

export function Findings({ findings }: { findings: Finding[] }) {
  if (findings.length === 0) return null;
  return (
    <ul className="findings" aria-label="Problems">
      {findings.map((finding, index) => (
        <li key={index} className={`note wrap ${finding.severity}`}>
          <strong>
            <Prose text={finding.what} />
          </strong>
          <span className="soft">
            <Advice text={finding.advice} hub={finding.hub} />
          </span>
        </li>
      ))}
    </ul>
  );
}
