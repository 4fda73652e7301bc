/** The problems of the cluster with advice, worst first. */
import { Advice } from "./Advice";
import { Prose } from "./Prose";
import type { Finding } from "../api/types";

export function Findings({ findings, label = "Problems" }: { findings: Finding[]; label?: string }) {
  if (findings.length === 0) return null;
  return (
    <ul className="findings" aria-label={label}>
      {findings.map((finding, index) => (
        <li key={index} className={`note wrap ${finding.severity}`}>
          <strong>
            <Prose text={finding.what} parts={finding.whatParts} />
          </strong>
          <span className="soft">
            <Advice text={finding.advice} parts={finding.adviceParts} hub={finding.hub} />
          </span>
        </li>
      ))}
    </ul>
  );
}
