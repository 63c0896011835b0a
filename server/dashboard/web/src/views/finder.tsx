import { useState } from "preact/hooks";
import { useResources } from "../api/discovery";
import { known } from "../api/resources";
import { useList } from "../api/watch";
import { matcher } from "../model/format";
import { listHref, objectHref } from "../route";
import { namespace } from "../settings";
import { t } from "../text";
import { Dialog } from "../ui/dialog";
import { Empty, Search } from "../ui/parts";

const searched = [
  known.deployments,
  known.statefulSets,
  known.daemonSets,
  known.cronJobs,
  known.services,
  known.ingresses,
  known.nodes,
  known.claims,
  known.pods,
];

/** Finds objects and kinds by their names. Enter opens the first one. */
export function Finder({ close }: { close: () => void }) {
  const [search, setSearch] = useState("");
  const lists = searched.map((resource) => useList(resource, { namespace: namespace.value }));
  const matches = matcher(search);
  const objects = searched.flatMap((r, i) =>
    lists[i].items
      .filter((o) => matches(`${o.metadata.name} ${r.kind}`))
      .slice(0, 10)
      .map(({ metadata: m }) => ({
        name: m.name,
        note: [r.kind, m.namespace].filter(Boolean).join(" · "),
        href: objectHref(r, m),
      })),
  );
  const kinds = useResources()
    .all.filter((r) => matches(r.plural))
    .map((r) => ({ name: r.plural, note: r.group, href: listHref(r) }));
  const found = [...kinds.filter((k) => k.name === search), ...objects, ...kinds.filter((k) => k.name !== search)].slice(0, 10);
  function submit(event: Event) {
    event.preventDefault();
    if (found.length) (location.assign(found[0].href), close());
  }
  return (
    <Dialog title={t.frame.find} close={close}>
      <form class="stack" onSubmit={submit}>
        <Search label={t.frame.findHint} value={search} set={setSearch} />
        <div class="menu">
          {found.map((f) => (
            <a key={f.href} href={f.href} onClick={close}>
              {f.name} <span class="muted">{f.note}</span>
            </a>
          ))}
        </div>
        {found.length === 0 && <Empty>{t.common.noMatch}</Empty>}
      </form>
    </Dialog>
  );
}
