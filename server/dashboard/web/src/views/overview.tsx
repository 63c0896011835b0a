import { useMemo, useState } from "preact/hooks";
import { superseded } from "../api/http";
import { apiVersionOf, custom, known } from "../api/resources";
import { useList } from "../api/watch";
import { bytes, cores, count, shorten, sum } from "../model/format";
import { brokenIngresses, brokenManifests, type Finding, manifestQuery, type Problem, problemsOf } from "../model/problems";
import { hasEnded, holds, requested } from "../model/state";
import { href, listHref } from "../route";
import { clock, namespace } from "../settings";
import { useStore } from "../store";
import { t } from "../text";
import { Icon } from "../ui/icons";
import { Card, Empty, Heading, Link, Meter, Nothing, Notice, type Parent } from "../ui/parts";
import { EventList } from "./events";
import { allocatable, NodeRows, useNodeUsage } from "./nodes";
import { Usage } from "./usage";
import { useVolumeProblems } from "./volumes";

const checked = [
  known.nodes,
  known.pods,
  known.deployments,
  known.statefulSets,
  known.daemonSets,
  known.jobs,
  known.claims,
  custom.charts,
  custom.upgrades,
  known.services,
];

export function Overview() {
  const query = { namespace: useStore(namespace) };
  const lists = checked.map((resource) => useList(resource, query));
  const [nodes, pods] = lists;
  const events = useList(known.events, query);
  const time = useStore(clock);
  const [ingresses, services] = [useList(known.ingresses, query), lists.at(-1)!];
  const ofObjects = useMemo(
    () =>
      problemsOf(
        checked.map((r, i) => [apiVersionOf(r), r.kind, lists[i].items]),
        events.items,
        time,
      ),
    [...lists, events, time],
  );
  const manifests = useList(query.namespace ? undefined : known.configMaps, manifestQuery);
  const ofVolumes = useVolumeProblems();
  const problems = ofObjects.concat(
    (!query.namespace && ofVolumes) || [],
    brokenManifests(manifests.items),
    services.loaded && !services.error ? brokenIngresses(ingresses.items, services.items) : [],
  );
  const stopped = useStore(superseded);
  const usage = useNodeUsage();
  const active = pods.items.filter((p) => !hasEnded(p));
  const placed = active.filter((p) => p.spec.nodeName);
  const ready = nodes.items.filter((n) => holds(n, "Ready"));
  const capacity = (resource: "cpu" | "memory", format: (n: number) => string) => {
    const total = sum(ready, (n) => allocatable(n, resource));
    return (
      <div class="card tile">
        <h2>{t.common[resource]}</h2>
        <Meter
          label={t.overview.used}
          used={usage && sum([...usage.values()], (u) => u[resource])}
          total={total}
          format={format}
        />
        <Meter label={t.overview.reserved} used={sum(placed, (p) => requested(p, resource))} total={total} format={format} />
      </div>
    );
  };
  return (
    <>
      <Heading title={t.sections.overview} />
      <div class="tiles">
        {!nodes.error && <Tile title={t.sections.nodes} to={href("nodes")} ready={ready.length} all={nodes.items.length} />}
        <Tile
          title={t.common.pods}
          to={listHref(known.pods)}
          ready={active.filter((p) => holds(p, "Ready")).length}
          all={active.length}
        />
        {!nodes.error && capacity("cpu", cores)}
        {!nodes.error && capacity("memory", bytes)}
      </div>
      {problems.length > 0 ? (
        <Problems problems={problems} />
      ) : pods.error ? (
        <Card>
          <Nothing list={pods} />
        </Card>
      ) : lists.every((l) => l.loaded) && ofVolumes ? (
        !stopped && <Notice tone="ok">{t.overview.allWell}</Notice>
      ) : (
        <Empty>{t.common.loading}</Empty>
      )}
      {ready.length > 0 && ready.length <= 20 && <Usage nodes={ready} />}
      <div class="halves">
        {!nodes.error && (
          <Card title={t.sections.nodes} aside={<a href={href("nodes")}>{t.overview.allNodes}</a>}>
            <NodeRows nodes={nodes.items} usage={usage} />
          </Card>
        )}
        <Card title={t.overview.latestEvents} aside={<a href={href("events")}>{t.overview.allEvents}</a>}>
          <EventList list={events} limit={6} />
        </Card>
      </div>
    </>
  );
}

const Tile = ({ title, to, ready, all }: { title: string; to: string; ready: number; all: number }) => (
  <a class="card tile" href={to}>
    <h2>{title}</h2>
    <p class="figure">
      {count(ready)} <span>{t.overview.readyOf(count(all))}</span>
    </p>
    <div class={all > ready ? "bar lacking" : "bar"}>
      <div class="ok" style={{ width: `${all && (100 * ready) / all}%` }} />
    </div>
  </a>
);

function Problems({ problems }: { problems: Problem[] }) {
  const [limit, setLimit] = useState(5);
  return (
    <Card title={t.overview.problems(problems.length)}>
      <ul class="rows">
        {problems.slice(0, limit).map((p) => (
          <li key={[p.about.kind, p.about.namespace, p.about.name, p.what].join()}>
            <Explanation finding={p}>
              {p.about.name && <Link to={p.about} />}{" "}
              <span class="muted">
                {[p.about.kind, p.about.namespace, p.pods && t.common.podCount(p.pods)].filter(Boolean).join(" · ")}
              </span>
            </Explanation>
            {p.logs && (
              <Link class="button" to={p.about} tab="logs">
                {t.tabs.logs}
              </Link>
            )}
          </li>
        ))}
      </ul>
      {problems.length > limit && <button onClick={() => setLimit(limit + 50)}>{t.common.showMore}</button>}
    </Card>
  );
}

export const Explanation = ({ finding, children }: Parent & { finding: Finding }) => (
  <div class={`finding ${finding.tone}`}>
    <Icon name="alert" />
    <div>
      {children && <p>{children}</p>}
      <p>
        <strong>{finding.what}</strong> {finding.advice}
      </p>
      {finding.detail && <p class="detail">{shorten(finding.detail, 400)}</p>}
    </div>
  </div>
);
