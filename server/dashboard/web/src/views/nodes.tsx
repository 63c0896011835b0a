import { usePolled } from "../api/client";
import { idOf, known } from "../api/resources";
import type { Obj } from "../api/types";
import { useList } from "../api/watch";
import { bytes, cores, quantity } from "../model/format";
import { nodeState } from "../model/state";
import { objectHref } from "../route";
import { t } from "../text";
import { Badge, Card, Heading, Meter, Nothing } from "../ui/parts";
import { Table } from "../ui/table";
import { ageColumn, nameColumn, stateColumn } from "./columns";

type NodeUsage = Map<string, { cpu: number; memory: number }> | undefined;

export function useNodeUsage(): NodeUsage {
  const items: Obj[] | undefined = usePolled("/apis/metrics.k8s.io/v1beta1/nodes").value?.items;
  return items && new Map(items.map((n) => [n.metadata.name, { cpu: quantity(n.usage.cpu), memory: quantity(n.usage.memory) }]));
}

export const allocatable = (node: Obj, resource: string) => quantity(node.status?.allocatable?.[resource]);
export const addressOf = (node: Obj): string => node.status?.addresses?.find((a: any) => a.type === "InternalIP")?.address ?? "";

const NodeMeter = ({
  node,
  usage,
  of,
  label = t.common[of],
}: {
  node: Obj;
  usage: NodeUsage;
  of: "cpu" | "memory";
  label?: string;
}) => (
  <Meter
    label={label}
    used={usage?.get(node.metadata.name)?.[of]}
    total={allocatable(node, of)}
    format={of === "cpu" ? cores : bytes}
  />
);

/** Shows the first few nodes, beginning with those in trouble. */
export const NodeRows = ({ nodes, usage }: { nodes: Obj[]; usage: NodeUsage }) => (
  <ul class="rows">
    {[...nodes]
      .sort((a, b) => Number(nodeState(a).tone === "ok") - Number(nodeState(b).tone === "ok"))
      .slice(0, 6)
      .map((node) => (
        <li key={idOf(node)} class="node">
          <p>
            <a href={objectHref(known.nodes, node.metadata)}>{node.metadata.name}</a> <span class="muted">{addressOf(node)}</span>
          </p>
          <Badge {...nodeState(node)} />
          <NodeMeter node={node} usage={usage} of="cpu" />
          <NodeMeter node={node} usage={usage} of="memory" />
        </li>
      ))}
  </ul>
);

export function Nodes() {
  const list = useList(known.nodes);
  const usage = useNodeUsage();
  const meter = (of: "cpu" | "memory") => ({
    title: t.common[of],
    value: (n: Obj) => usage?.get(n.metadata.name)?.[of] ?? 0,
    cell: (n: Obj) => <NodeMeter node={n} usage={usage} of={of} label="" />,
  });
  const columns = [
    nameColumn(known.nodes),
    stateColumn(nodeState),
    meter("cpu"),
    meter("memory"),
    { title: t.facts.address, value: addressOf },
    { title: t.facts.version, value: (n: Obj) => n.status?.nodeInfo?.kubeletVersion ?? "" },
    { title: t.facts.architecture, value: (n: Obj) => n.status?.nodeInfo?.architecture ?? "" },
    ageColumn,
  ];
  return (
    <>
      <Heading title={t.sections.nodes} />
      <Card>
        {list.items.length ? (
          <Table label={t.sections.nodes} columns={columns} items={list.items} id={idOf} />
        ) : (
          <Nothing list={list} />
        )}
      </Card>
    </>
  );
}
