import { useMemo, useState } from "preact/hooks";
import { known } from "../api/resources";
import { useList } from "../api/watch";
import { bytes, groupBy, matcher } from "../model/format";
import { containersOf, hasEnded } from "../model/state";
import { namespace } from "../settings";
import { useStore } from "../store";
import { t } from "../text";
import { Card, Heading, Nothing, Search } from "../ui/parts";
import { type Column, Table } from "../ui/table";

interface Image {
  name: string;
  size: number;
  nodes: string[];
  pods: number;
}

const columns: Column<Image>[] = [
  { title: t.facts.image, value: (i) => i.name },
  { title: t.facts.size, value: (i) => i.size, cell: (i) => bytes(i.size) },
  { title: t.common.pods, value: (i) => i.pods },
  {
    title: t.sections.nodes,
    value: (i) => i.nodes.length,
    cell: ({ nodes }) => (nodes.length > 4 ? nodes.length : nodes.join(", ")),
  },
];

/** An image has a row for each tag, or else one for its digest. */
function shownNames(names: string[]): string[] {
  const tags = names.filter((n) => !n.includes("@"));
  return tags.length ? tags : names.slice(0, 1);
}

export function Images() {
  const nodes = useList(known.nodes);
  const pods = useList(known.pods, { namespace: useStore(namespace) });
  const [search, setSearch] = useState("");
  const images = useMemo(() => {
    const users = groupBy(
      pods.items.filter((p) => !hasEnded(p)),
      (p) => containersOf(p).flatMap((c) => [c.spec.image, c.status?.image, c.status?.imageID]),
    );
    const copies = nodes.items.flatMap((n) =>
      (n.status?.images ?? []).map((i: any) => ({ names: i.names ?? [], size: i.sizeBytes, node: n.metadata.name })),
    );
    return [...groupBy(copies, (c) => shownNames(c.names))].map(([name, all]): Image => ({
      name,
      size: all[0].size,
      nodes: all.map((c) => c.node),
      pods: new Set(
        [name, ...all.flatMap((c) => (shownNames(c.names).length > 1 ? [] : c.names))].flatMap((n) => users.get(n) ?? []),
      ).size,
    }));
  }, [nodes, pods]);
  const found = images.filter((i) => matcher(search)(i.name));
  return (
    <>
      <Heading title={t.sections.images} above={t.cluster.imagesNote}>
        <Search label={t.common.filter} value={search} set={setSearch} />
      </Heading>
      <Card>
        {found.length ? (
          <Table label={t.sections.images} columns={columns} items={found} id={(i) => i.name} />
        ) : (
          <Nothing list={nodes} />
        )}
      </Card>
    </>
  );
}
