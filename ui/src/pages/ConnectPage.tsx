/** The page with the connection string and example programs. */
import { useQuery } from "@tanstack/react-query";
import { getRouteApi } from "@tanstack/react-router";
import { connect } from "../api/queries";
import { Examples } from "../connect/Examples";
import { Loaded } from "../parts/ErrorNote";
import { useHomeHub } from "../parts/useHomeHub";

const route = getRouteApi("/connect");

export function ConnectPage() {
  const home = useHomeHub();
  const { hub = home, language } = route.useSearch();
  const navigate = route.useNavigate();
  const choose = (next: string) => void navigate({ search: (old) => ({ ...old, language: next }), replace: true });
  return (
    <>
      <header>
        <h1>Connect an application</h1>
      </header>
      <Loaded query={useQuery(connect(hub))}>
        {(program) => (
          <div className="stack connect">
            <p className="soft">
              To connect an application built for Azure Durable Task Scheduler or its emulator, just change the
              connection string. This one connects to the task hub <strong>{program.hub}</strong>:
            </p>
            <Examples program={program} language={language} choose={choose} />
          </div>
        )}
      </Loaded>
    </>
  );
}
