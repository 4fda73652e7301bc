/** The size of an entity's state against its limit. */
import type { Entity } from "../api/types";
import { bytes } from "../logic/numbers";

export function StateSize({ size }: { size: Entity["size"] }) {
  if (!size) return null;
  return (
    <>
      {bytes(size.bytes)} <span className="soft">of {bytes(size.limit)}</span>{" "}
      {size.nearLimit && <span className="health warning">nearly full</span>}
    </>
  );
}
