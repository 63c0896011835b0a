import { useState } from "preact/hooks";
import { usePolled } from "../api/client";
import { useResources } from "../api/discovery";
import { matcher } from "../model/format";
import { listHref, objectHref } from "../route";
import { namespace } from "../settings";
import { t } from "../text";
import { Dialog } from "../ui/dialog";
import { Empty, Search } from "../ui/parts";

/** See server/dashboard/search.go. */
type Hit = { group: string; resource: string; namespace?: string; name: string };

/** Finds objects and kinds by their names. Enter opens the first one. */
export function Finder({ close }: { close: () => void }) {
  const [search, setSearch] = useState("");
  const hits = usePolled<Hit[]>(
    search.trim() ? `/skiff/v1/search?${new URLSearchParams({ q: search, namespace: namespace.value })}` : undefined,
    0,
  );
  const [matches, { all }] = [matcher(search), useResources()];
  const objects = (hits.value ?? []).flatMap((hit) =>
    all
      .filter((r) => r.group === hit.group && r.plural === hit.resource)
      .map((r) => ({ name: hit.name, note: [r.kind, hit.namespace].filter(Boolean).join(" · "), href: objectHref(r, hit) })),
  );
  const kinds = all.filter((r) => matches(r.plural)).map((r) => ({ name: r.plural, note: r.group, href: listHref(r) }));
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
        {found.length === 0 && <Empty>{hits.error?.message ?? (hits.value ? t.common.noMatch : t.common.loading)}</Empty>}
      </form>
    </Dialog>
  );
}
