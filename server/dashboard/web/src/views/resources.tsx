import { useMemo, useState } from "preact/hooks";
import { useResources } from "../api/discovery";
import { idOf } from "../api/resources";
import type { Obj, Resource, TableColumn } from "../api/types";
import { useList } from "../api/watch";
import { count, groupBy, matcher } from "../model/format";
import { listHref, route } from "../route";
import { namespace } from "../settings";
import { useStore } from "../store";
import { t } from "../text";
import { Card, Empty, Heading, Nothing, Search } from "../ui/parts";
import { type Column, Table } from "../ui/table";
import { ageColumn, nameColumn, namespaceColumn } from "./columns";
import { ObjectPage } from "./object";

export function Resources() {
  const [, group, plural, home, name, tab, detail] = useStore(route);
  const { all, complete } = useResources();
  if (!plural) return <Kinds all={all} />;
  const resource = all.find((r) => (r.group || "core") === group && r.plural === plural);
  if (!resource) return complete ? <Heading title={t.frame.noSuchPage} /> : <Empty>{t.common.loading}</Empty>;
  return name ? (
    <ObjectPage resource={resource} namespace={resource.namespaced ? home : undefined} name={name} tab={tab} detail={detail} />
  ) : (
    <Objects resource={resource} />
  );
}

const isCustom = (group: string) => group.includes(".") && !group.endsWith(".k8s.io");

function Kinds({ all }: { all: Resource[] }) {
  const [search, setSearch] = useState("");
  const matches = matcher(search);
  const groups = groupBy(
    all.filter((r) => matches(`${r.kind} ${r.plural} ${r.group}`)),
    (r) => r.group,
  );
  return (
    <>
      <Heading title={t.sections.resources}>
        <Search label={t.common.filter} value={search} set={setSearch} />
      </Heading>
      <div class="kinds">
        {[...groups]
          .sort(([a], [b]) => Number(isCustom(b)) - Number(isCustom(a)))
          .map(([group, resources]) => (
            <Card key={group} title={group || "core"}>
              <div class="chips">
                {resources.map((r) => (
                  <a href={listHref(r)}>{r.kind}</a>
                ))}
              </div>
            </Card>
          ))}
      </div>
    </>
  );
}

function serverColumn(resource: Resource, { name }: TableColumn, i: number): Column<Obj> {
  if (name === "Name") return nameColumn(resource);
  if (name === "Age") return ageColumn; // the server's text would stand still
  return {
    title: name,
    value: ({ cells }) => (typeof cells[i] === "number" ? cells[i] : String(cells[i] ?? "").replace("<none>", "")),
  };
}

/** Lists any resource with the columns that the server defines for it, like kubectl get. */
function Objects({ resource }: { resource: Resource }) {
  const chosen = useStore(namespace);
  const list = useList(resource, { namespace: chosen, table: true });
  const [search, setSearch] = useState("");
  const items = useMemo(() => {
    const matches = matcher(search);
    return search ? list.items.filter((o) => matches(`${idOf(o)} ${o.cells}`)) : list.items;
  }, [list, search]);
  const columns = list.columns?.flatMap((c, i) => (c.priority ? [] : serverColumn(resource, c, i))) ?? [ageColumn];
  if (!columns.some((c) => c.title === t.common.name)) columns.unshift(nameColumn(resource));
  if (resource.namespaced && !chosen) columns.splice(1, 0, namespaceColumn);
  return (
    <>
      <Heading title={resource.kind} above={`${resource.group || "core"} · ${count(items.length)}`}>
        <Search label={t.common.filter} value={search} set={setSearch} />
      </Heading>
      <Card>
        {items.length ? (
          <Table label={resource.kind} columns={columns} items={items} id={idOf} />
        ) : (
          <Nothing list={list}>{search ? t.common.noMatch : undefined}</Nothing>
        )}
      </Card>
    </>
  );
}
