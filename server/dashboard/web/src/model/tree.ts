// The tree of workloads: Deployment → pods → containers, and CronJob → jobs → pods → containers.
import { apiVersionOf } from "../api/resources";
import type { Obj, Reference, Resource } from "../api/types";
import { containersOf, containerState, holds, ownerOf, podState, readiness, type State, stateOf } from "./state";

export interface Branch {
  id: string;
  /** For a container, its kind is "Container", and object is its pod. */
  ref: Reference;
  /** Missing for an owner of another kind, which is only known by its pods. */
  object?: Obj;
  state: State;
  children: Branch[];
}

export interface Row {
  branch: Branch;
  depth: number;
  /** Undefined if there is nothing below it. */
  open?: boolean;
}

const idOf = (r: Reference) => `${r.namespace}/${r.name}/${r.kind}`;

export function buildTree(workloads: [Resource, Obj[]][], pods: Obj[]): Branch[] {
  const branches = new Map<string, Branch>();
  const roots: Branch[] = [];
  const add = (ref: Reference, state: State, object?: Obj): Branch => {
    const branch = { id: idOf(ref), ref, object, state, children: [] };
    branches.set(branch.id, branch);
    return branch;
  };
  const refOf = (apiVersion: string, kind: string, { metadata: m }: Obj) => ({
    apiVersion,
    kind,
    name: m.name,
    namespace: m.namespace,
  });
  const all = workloads.flatMap(([r, items]) => items.map((o) => add(refOf(apiVersionOf(r), r.kind, o), stateOf(r.kind, o)!, o)));
  for (const branch of all) {
    const owner = branch.ref.kind === "Job" && ownerOf(branch.object!);
    const parent = owner && owner.kind === "CronJob" && branches.get(idOf(owner));
    (parent ? parent.children : roots).push(branch);
  }
  for (const pod of pods) {
    const owner = ownerOf(pod);
    if (owner && !branches.has(idOf(owner))) roots.push(add(owner, readiness(0, 0)));
    const ref = refOf("v1", "Pod", pod);
    (owner ? branches.get(idOf(owner))!.children : roots).push({
      id: `${idOf(ref)}/`,
      ref,
      object: pod,
      state: podState(pod),
      children: [],
    });
  }
  for (const root of roots.filter((r) => !r.object)) {
    root.state = readiness(root.children.filter((c) => holds(c.object!, "Ready")).length, root.children.length);
  }
  return roots.sort((a, b) => (a.id < b.id ? -1 : 1));
}

const isPod = (b: Branch) => b.id.endsWith("/");

/** Containers are only made for the pods that are open. */
function containerBranches(pod: Branch): Branch[] {
  return containersOf(pod.object!).map((c) => ({
    id: pod.id + c.spec.name,
    ref: { kind: "Container", name: c.spec.name, namespace: pod.ref.namespace },
    object: pod.object,
    state: containerState(c),
    children: [],
  }));
}

/** Returns the visible rows. A branch that does not match is shown, and open, if something below it matches. */
export function rowsOf(branches: Branch[], toggled: Map<string, boolean>, matches?: (b: Branch) => boolean, depth = 0): Row[] {
  const rows: Row[] = [];
  for (const branch of branches) {
    const found = !matches || matches(branch);
    let below = found ? [] : rowsOf(branch.children, toggled, matches, depth + 1);
    if (!found && below.length === 0) continue;
    const open = toggled.get(branch.id) ?? !found;
    if (found && open) below = rowsOf(isPod(branch) ? containerBranches(branch) : branch.children, toggled, undefined, depth + 1);
    rows.push({ branch, depth, open: isPod(branch) || branch.children.length > 0 ? open : undefined });
    if (open) for (const row of below) rows.push(row);
  }
  return rows;
}
