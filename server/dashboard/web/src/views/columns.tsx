import type { Obj, Resource } from "../api/types";
import type { State } from "../model/state";
import { objectHref } from "../route";
import { t } from "../text";
import { Age, Badge } from "../ui/parts";
import type { Column } from "../ui/table";

export const nameColumn = (resource: Resource): Column<Obj> => ({
  title: t.common.name,
  value: (o) => o.metadata.name,
  cell: (o) => <a href={objectHref(resource, o.metadata)}>{o.metadata.name}</a>,
});

export const namespaceColumn: Column<Obj> = { title: t.common.namespace, value: (o) => o.metadata.namespace ?? "" };

export const stateColumn = <T,>(state: (item: T) => State): Column<T> => ({
  title: t.common.state,
  value: (item) => state(item).label,
  cell: (item) => <Badge {...state(item)} />,
});

export const ageColumn: Column<Obj> = {
  title: t.common.age,
  value: (o) => -Date.parse(o.metadata.creationTimestamp ?? ""),
  cell: (o) => <Age time={o.metadata.creationTimestamp} />,
};
