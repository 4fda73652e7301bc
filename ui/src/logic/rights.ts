/** What the caller may do. The server checks each request too; these functions only explain it before. */
import type { ClusterRight, HubRight, Key, Role, Session } from "../api/types";

/** The right that an action needs: in a task hub, or on the cluster. `or` is a right that is enough, too. */
export type Need = { right: HubRight; hub: string; or?: ClusterRight } | { right: ClusterRight };

const HUB_RIGHTS: HubRight[] = ["read", "start", "manage", "work", "configure"];
const CLUSTER_RIGHTS: ClusterRight[] = ["observe", "operate", "own"];

/** The rights of each role, as in docs/reference/rights.md. */
export const ROLES: Record<Role, (HubRight | ClusterRight)[]> = {
  reader: ["read"],
  worker: ["work"],
  client: ["read", "start"],
  contributor: ["read", "start", "manage", "work"],
  maintainer: HUB_RIGHTS,
  operator: ["observe", "operate"],
  admin: [...HUB_RIGHTS, ...CLUSTER_RIGHTS],
};

/** Whether a role applies to the whole cluster, and not to some task hubs. */
export function isOfCluster(role: Role): boolean {
  return ROLES[role].some((right) => CLUSTER_RIGHTS.includes(right as ClusterRight));
}

/** Whether a task hub has this name, or a name that begins as a pattern with `*` at its end says. */
export function fits(pattern: string, hub: string): boolean {
  const [wanted, name] = [pattern.toLowerCase(), hub.toLowerCase()];
  return wanted.endsWith("*") ? name.startsWith(wanted.slice(0, -1)) : name === wanted;
}

export function has(session: Session, need: Need): boolean {
  if (!("hub" in need)) return session.clusterRights.includes(need.right);
  if (need.or && session.clusterRights.includes(need.or)) return true;
  return session.hubRights.some(({ hubs, rights }) => fits(hubs, need.hub) && rights.includes(need.right));
}

/**
 * Returns the task hub for a page that names none: `last`, unless the caller may not read it but another one.
 * `existing` has the task hubs that the server lists. If none of them is readable, a name that the rights cover is used.
 */
export function homeHub(session: Session, last: string, existing: string[]): string {
  const granted = session.hubRights.map(({ hubs }) => hubs.replace(/\*$/, "")).filter((name) => name !== "");
  return [last, ...existing, ...granted].find((hub) => has(session, { right: "read", hub })) ?? last;
}

/** Returns the reason why the caller may not do something; undefined if it may. */
export function missing(session: Session, need: Need): string | undefined {
  if (has(session, need)) return undefined;
  const where = "hub" in need ? ` on task hub ${need.hub}${need.or ? `, or “${need.or}”` : ""}` : "";
  return `${session.subject === undefined ? "Sign in first. " : ""}Requires the “${need.right}” permission${where}.`;
}

/**
 * Whether the server refuses every request of this caller: it has no rights, or a credential that is not accepted, as
 * after the end of a session.
 */
export function isLockedOut({ subject, clusterRights, hubRights, problem }: Session): boolean {
  return clusterRights.length + hubRights.length === 0 || (subject === undefined && problem !== undefined);
}

/** Says why the server refuses everything, if the reason is more than a missing credential. */
export function whyLockedOut({ subject, name, problem }: Session): string | undefined {
  if (subject === undefined) return problem && `Your session has ended: ${problem}`;
  return `You are signed in as ${name ?? subject}, but have no permissions here${problem ? `: ${problem}` : ""}`;
}

function isOpen({ clusterRights, hubRights }: Session): boolean {
  return nameOf(clusterRights, hubRights.find(({ hubs }) => hubs === "*")?.rights ?? []) === "admin";
}

/** Whether the page should offer a sign-in to a caller who can use it without one. */
export function gainsBySignIn(session: Session): boolean {
  return session.subject === undefined && (!isOpen(session) || session.issuer !== undefined);
}

/**
 * Whether there is nothing to say about access: everyone may do everything, and only this machine reaches the server,
 * as after `longhaul dev`.
 */
export function isPrivate(session: Session, host: string): boolean {
  const isLocal = /^(localhost|.*\.localhost|127\.[\d.]+|\[::1\])$/.test(host);
  return isLocal && session.subject === undefined && !gainsBySignIn(session);
}

/** Describes the rights of the caller with the names of roles, such as `contributor in orders*`. */
export function summary({ clusterRights, hubRights }: Session): string {
  const everywhere = hubRights.find(({ hubs }) => hubs === "*")?.rights ?? [];
  const whole = nameOf(clusterRights, everywhere);
  if (whole === "admin") return whole;
  const parts = hubRights.map(({ hubs, rights }) => {
    const name = nameOf([], rights) ?? rights.join(", ");
    return hubs === "*" ? name : `${name} in ${hubs}`;
  });
  if (clusterRights.length > 0) parts.push(nameOf(clusterRights, []) ?? clusterRights.join(", "));
  return parts.join("; ") || "no permissions";
}

function nameOf(onCluster: ClusterRight[], inHubs: HubRight[]): Role | undefined {
  const rights = [...inHubs, ...onCluster];
  return (Object.keys(ROLES) as Role[]).find(
    (role) => ROLES[role].length === rights.length && ROLES[role].every((right) => rights.includes(right)),
  );
}

/** Returns the ids of the keys that a newer one with the same name replaces. */
export function replaced(keys: Key[]): Set<string> {
  const newest = new Map<string, Key>();
  for (const key of keys) {
    const known = newest.get(key.name);
    if (!known || (key.createdAt ?? "") >= (known.createdAt ?? "")) newest.set(key.name, key);
  }
  return new Set(keys.filter((key) => newest.get(key.name) !== key).map(({ id }) => id));
}
