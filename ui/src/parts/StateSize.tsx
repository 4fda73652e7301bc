/** The size of an entity's state, optionally against its limit. */
import type { Entity } from "../api/types";
import { bytes } from "../logic/numbers";

export function StateSize({ size, withLimit }: { size: Entity["size"]; withLimit?: boolean }) {
  if (!size) return null;
  return (
    <>
      {bytes(size.bytes)} {withLimit && <span className="soft">of {bytes(size.limit)}</span>}{" "}
      {size.nearLimit && <span className="health warning">nearly full</span>}
    </>
  );
}
