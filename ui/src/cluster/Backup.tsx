/** The state of the continuous backup. Its problems are among the findings of the cluster. */
import { useQuery } from "@tanstack/react-query";
import { backup } from "../api/queries";
import type { BackupStatus } from "../api/types";
import { Fact } from "../instance/InstanceFacts";
import { bytes } from "../logic/numbers";
import { Time } from "../parts/Time";

export function Backup() {
  const { data } = useQuery(backup);
  if (!data) return null;
  return (
    <section aria-label="Backup">
      <div className="section-head">
        <h2>Backup</h2>
        {data.url === undefined && <span className="soft">Continuous backup is off. Set backup.url to enable it.</span>}
      </div>
      {data.url !== undefined && <Facts status={data} />}
    </section>
  );
}

function Facts({ status }: { status: BackupStatus }) {
  return (
    <dl className="facts">
      <Fact name="Bucket">
        <span className="mono">{status.url}</span>
      </Fact>
      <Fact name="Latest restorable time">
        {status.safeUntil ? <Time at={status.safeUntil} /> : "No restorable time yet"}
      </Fact>
      {status.restorableFrom && (
        <Fact name="Restorable from">
          <Time at={status.restorableFrom} />
        </Fact>
      )}
      {status.readBackAt && (
        <Fact name="Read back">
          <Time at={status.readBackAt} />
        </Fact>
      )}
      {status.storedBytes !== undefined && <Fact name="Stored">{bytes(status.storedBytes)}</Fact>}
      {status.heldLogBytes > 0 && <Fact name="Log awaiting upload">{bytes(status.heldLogBytes)}</Fact>}
    </dl>
  );
}
