import { useMemo, useState } from "preact/hooks";
import { known } from "../api/resources";
import { useList } from "../api/watch";
import { matcher } from "../model/format";
import { containersOf, restartsOf } from "../model/state";
import { type Branch, buildTree, type Row, rowsOf } from "../model/tree";
import { objectHref } from "../route";
import { namespace } from "../settings";
import { Store, useStore } from "../store";
import { t } from "../text";
import { Icon } from "../ui/icons";
import { Age, Badge, Card, Check, Heading, Link, Nothing, Search } from "../ui/parts";
import { useVisibleRows } from "../ui/table";

const kinds = [known.deployments, known.statefulSets, known.daemonSets, known.cronJobs, known.jobs];

/** The branches that the user has opened or closed. They stay so while the user looks at other pages. */
const toggled = new Store(new Map<string, boolean>());

export function Workloads() {
  const query = { namespace: useStore(namespace) };
  const lists = kinds.map((resource) => useList(resource, query));
  const pods = useList(known.pods, query);
  const [search, setSearch] = useState("");
  const [troubled, setTroubled] = useState(false);
  const open = useStore(toggled);
  const tree = useMemo(
    () =>
      buildTree(
        kinds.map((r, i) => [r, lists[i].items]),
        pods.items,
      ),
    [...lists, pods],
  );
  const rows = useMemo(() => {
    const found = matcher(search);
    const matches = (b: Branch) =>
      (!troubled || b.state.tone === "bad" || b.state.tone === "warn") && found(`${b.id} ${b.state.label}`);
    return rowsOf(tree, open, search || troubled ? matches : undefined);
  }, [tree, open, search, troubled]);
  const { ref, start, end, before, after } = useVisibleRows<HTMLUListElement>(rows.length, 54);
  return (
    <>
      <Heading title={t.sections.workloads}>
        <Check label={t.workloads.onlyTroubled} value={troubled} set={setTroubled} />
        <Search label={t.common.filter} value={search} set={setSearch} />
      </Heading>
      <Card>
        {rows.length === 0 && <Nothing list={pods}>{tree.length ? t.common.noMatch : t.workloads.none}</Nothing>}
        <ul class="tree" ref={ref} style={{ paddingTop: before, paddingBottom: after }}>
          {rows.slice(start, end).map((row) => (
            <TreeRow key={row.branch.id} {...row} />
          ))}
        </ul>
      </Card>
    </>
  );
}

function noteOf({ ref, object }: Branch, depth: number): string {
  const home = depth === 0 && ref.namespace;
  let parts = [ref.kind, home, object?.spec.schedule ?? object?.spec.template?.spec.containers[0].image];
  if (ref.kind === "Container")
    parts = [t.common.container, containersOf(object!).find((c) => c.spec.name === ref.name)?.spec.image];
  else if (ref.kind === "Pod" && object)
    parts = [ref.kind, home, object.spec.nodeName, restartsOf(object) && t.workloads.restarts(restartsOf(object))];
  return parts.filter(Boolean).join(" · ");
}

function TreeRow({ branch, depth, open }: Row) {
  const { ref, object, state } = branch;
  const container = ref.kind === "Container" && object;
  const toggle = () => toggled.set(new Map(toggled.value).set(branch.id, !open));
  return (
    <li aria-level={depth + 1} style={{ "--depth": depth }}>
      {open === undefined ? (
        <span />
      ) : (
        <button class="plain" aria-expanded={open} aria-label={t.workloads.contents(ref.name)} onClick={toggle}>
          <Icon name="chevron" />
        </button>
      )}
      <div>
        {container ? <a href={objectHref(known.pods, container.metadata, "logs", ref.name)}>{ref.name}</a> : <Link to={ref} />}
        <p class="muted">{noteOf(branch, depth)}</p>
      </div>
      <Badge {...state} />
      <span class="muted wide">{!container && <Age time={object?.metadata.creationTimestamp} />}</span>
    </li>
  );
}
