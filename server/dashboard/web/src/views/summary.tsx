import { useState } from "preact/hooks";
import { useHealth } from "../api/health";
import { fromBase64 } from "../api/http";
import { idOf, known } from "../api/resources";
import type { Obj, Resource } from "../api/types";
import { type List, useList } from "../api/watch";
import { bytes, quantity, shorten } from "../model/format";
import { containersOf, containerState, ownerOf, podState, restartsOf } from "../model/state";
import { t } from "../text";
import { Age, Badge, Card, type Fact, Facts, Link, Nothing } from "../ui/parts";
import { Table } from "../ui/table";
import { ageColumn, nameColumn, namespaceColumn, stateColumn } from "./columns";
import { EventList } from "./events";
import { addressOf } from "./nodes";
import { Problems } from "./problems";
import { Users } from "./users";

/** Returns "" for other kinds, because a custom resource can have the name of a built-in one. */
export const builtInKind = (resource: Resource) => (Object.values(known).includes(resource) ? resource.kind : "");

const pairs = (map?: Record<string, unknown>) =>
  map &&
  Object.keys(map).length > 0 && (
    <span class="chips">
      {Object.entries(map).map(([k, v]) => (
        <code>{v ? `${k}=${v}` : k}</code>
      ))}
    </span>
  );
const linkTo = (kind: string, name?: string, namespace?: string) => name && <Link to={{ kind, name, namespace }} />;

/** Shows the simple fields of a spec or a status. */
const plainFields = (o: unknown): Fact[] =>
  Object.entries(o ?? {})
    .filter(([, v]) => typeof v !== "object")
    .slice(0, 12)
    .map(([k, v]) => [k, shorten(String(v), 300)]);

function factsOf(kind: string, o: Obj): Fact[] {
  const { spec = {}, status = {} } = o;
  const f = t.facts;
  switch (kind) {
    case "Pod":
      return [
        [f.node, linkTo("Node", spec.nodeName)],
        [f.address, status.podIPs?.map((a: any) => a.ip).join(", ")],
        [f.account, spec.serviceAccountName],
      ];
    case "Node":
      const info = status.nodeInfo ?? {};
      return [
        [f.address, addressOf(o)],
        [f.version, info.kubeletVersion],
        [f.system, `${info.osImage}, ${info.kernelVersion}, ${info.architecture}`],
        [t.common.cpu, status.capacity?.cpu],
        [t.common.memory, bytes(quantity(status.capacity?.memory))],
        [f.taints, spec.taints?.map((x: any) => `${x.key}:${x.effect}`).join(", ")],
      ];
    case "Service":
      return [
        [f.type, spec.type],
        [f.address, spec.clusterIPs?.join(", ") ?? spec.externalName],
        [f.ports, spec.ports?.map((p: any) => `${p.port} → ${p.targetPort}/${p.protocol}`).join(", ")],
        [f.selector, pairs(spec.selector)],
      ];
    case "Ingress":
      return [
        [f.hosts, spec.rules?.map((r: any) => r.host ?? "*").join(", ")],
        [f.address, status.loadBalancer?.ingress?.map((i: any) => i.ip ?? i.hostname).join(", ")],
      ];
    case "CronJob":
      return [
        [f.schedule, spec.schedule],
        [f.lastRun, status.lastScheduleTime && <Age time={status.lastScheduleTime} ago />],
      ];
    case "PersistentVolumeClaim":
      return [
        [f.size, status.capacity?.storage ?? spec.resources?.requests?.storage],
        [t.flows.volume, linkTo("PersistentVolume", spec.volumeName)],
        [f.storageClass, spec.storageClassName],
      ];
    case "Deployment":
    case "StatefulSet":
    case "DaemonSet":
    case "ReplicaSet":
    case "Job":
      return [
        [t.sections.images, spec.template.spec.containers.map((c: any) => c.image).join(", ")],
        [f.selector, pairs(spec.selector?.matchLabels)],
        [f.strategy, (spec.strategy ?? spec.updateStrategy)?.type],
      ];
  }
  return [[f.type, typeof o.type === "string" && o.type], ...plainFields(spec), ...plainFields(status)];
}

export function Summary({ resource, object, pods }: { resource: Resource; object: Obj; pods?: List }) {
  const { namespace, name, labels, creationTimestamp } = object.metadata;
  const kind = builtInKind(resource);
  const events = useList(known.events, {
    namespace,
    fieldSelector: `involvedObject.kind=${resource.kind},involvedObject.name=${name}`,
  });
  const problems = useHealth().report?.problems.filter((p) =>
    [p.subject, ...(p.objects ?? [])].some((o) => o?.kind === resource.kind && o.namespace === namespace && o.name === name),
  );
  const owner = ownerOf(object);
  const conditions = Array.isArray(object.status?.conditions) ? object.status.conditions : [];
  return (
    <>
      <Problems problems={problems ?? []} />
      <Card>
        <Facts
          facts={[
            ...factsOf(kind, object),
            [t.facts.owner, owner && <Link to={owner} />],
            [t.facts.created, creationTimestamp && <Age time={creationTimestamp} ago />],
            [t.facts.labels, pairs(labels)],
          ]}
        />
      </Card>
      {kind === "Pod" ? <Containers pod={object} /> : pods && <Pods pods={pods} onNode={kind === "Node"} />}
      {(kind === "Secret" || kind === "ConfigMap") && <Users kind={kind} object={object} />}
      {(kind === "Secret" || kind === "ConfigMap") &&
        Object.entries<string>(object.data ?? {}).map(([key, value]) => (
          <Value key={key} name={key} value={value} secret={kind === "Secret"} />
        ))}
      <div class="halves">
        {conditions.length > 0 && (
          <Card title={t.facts.conditions}>
            <ul class="rows">
              {conditions.map((c: any) => (
                <li>
                  <div>
                    <p>{String(c.type)}</p>
                    <p class="muted">{String(c.message ?? "")}</p>
                  </div>
                  <Badge tone="idle" label={String(c.status)} />
                </li>
              ))}
            </ul>
          </Card>
        )}
        <Card title={t.sections.events}>
          <EventList list={events} limit={10} more />
        </Card>
      </div>
    </>
  );
}

function Pods({ pods, onNode }: { pods: List; onNode: boolean }) {
  const place = onNode ? namespaceColumn : { title: t.facts.node, value: (p: Obj) => p.spec.nodeName ?? "" };
  const columns = [
    nameColumn(known.pods),
    stateColumn(podState),
    { title: t.facts.restarts, value: restartsOf },
    place,
    ageColumn,
  ];
  return (
    <Card title={t.common.pods}>
      {pods.items.length ? (
        <Table label={t.common.pods} columns={columns} items={pods.items} id={idOf} />
      ) : (
        <Nothing list={pods} />
      )}
    </Card>
  );
}

const Containers = ({ pod }: { pod: Obj }) => (
  <div class="halves">
    {containersOf(pod).map((c) => (
      <Card
        key={c.spec.name}
        title={`${c.init ? t.facts.initContainer : t.common.container} ${c.spec.name}`}
        aside={<Badge {...containerState(c)} />}
      >
        <Facts
          facts={[
            [t.facts.image, c.spec.image],
            [t.facts.restarts, c.status?.restartCount],
            [t.facts.ports, c.spec.ports?.map((p: any) => p.containerPort).join(", ")],
            [t.facts.requests, pairs(c.spec.resources?.requests)],
            [t.facts.limits, pairs(c.spec.resources?.limits)],
          ]}
        />
      </Card>
    ))}
  </div>
);

/** The page may be on a wall, so a secret is only shown on request. */
function Value({ name, value, secret }: { name: string; value: string; secret: boolean }) {
  const [shown, setShown] = useState(!secret);
  return (
    <Card
      title={name}
      aside={secret && <button onClick={() => setShown(!shown)}>{shown ? t.facts.hide : t.facts.reveal}</button>}
    >
      <pre>{!shown ? "••••••••" : secret ? new TextDecoder().decode(fromBase64(value ?? "")) : value}</pre>
    </Card>
  );
}
