import { useHealth } from "../api/health";
import { known } from "../api/resources";
import { useList } from "../api/watch";
import { bytes, cores, count, sum } from "../model/format";
import { hasEnded, holds, requested } from "../model/state";
import { href, listHref } from "../route";
import { namespace } from "../settings";
import { useStore } from "../store";
import { t } from "../text";
import { Card, Empty, Heading, Meter, Nothing, Notice } from "../ui/parts";
import { Applications } from "./applications";
import { EventList } from "./events";
import { allocatable, NodeRows, useNodeUsage } from "./nodes";
import { Problems } from "./problems";
import { Usage } from "./usage";

export function Overview() {
  const query = { namespace: useStore(namespace) };
  const [nodes, pods, events] = [known.nodes, known.pods, known.events].map((resource) => useList(resource, query));
  const { report, unknown } = useHealth();
  const problems =
    report?.problems.filter((p) => !query.namespace || [undefined, query.namespace].includes(p.subject?.namespace)) ?? [];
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
      {problems.length > 0 ? (
        <Problems problems={problems} />
      ) : pods.error ? (
        <Card>
          <Nothing list={pods} />
        </Card>
      ) : (
        !unknown && (report && pods.loaded ? <Notice tone="ok">{t.overview.allWell}</Notice> : <Empty>{t.common.loading}</Empty>)
      )}
      <Applications namespace={query.namespace} />
      <div class="tiles">
        {!nodes.error && (
          <Tile
            title={t.sections.nodes}
            to={href("nodes")}
            ready={unknown ? undefined : (report?.cluster?.readyNodes ?? ready.length)}
            all={nodes.items.length}
          />
        )}
        <Tile
          title={t.common.pods}
          to={listHref(known.pods)}
          ready={unknown ? undefined : active.filter((p) => holds(p, "Ready")).length}
          all={active.length}
        />
        {!nodes.error && capacity("cpu", cores)}
        {!nodes.error && capacity("memory", bytes)}
      </div>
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

const Tile = ({ title, to, ready, all }: { title: string; to: string; ready?: number; all: number }) => (
  <a class="card tile" href={to}>
    <h2>{title}</h2>
    <p class="figure">
      {ready === undefined ? "?" : count(ready)} <span>{t.overview.readyOf(count(all))}</span>
    </p>
    <div class={all > (ready ?? all) ? "bar lacking" : "bar"}>
      <div class="ok" style={{ width: `${all && (100 * (ready ?? 0)) / all}%` }} />
    </div>
  </a>
);
