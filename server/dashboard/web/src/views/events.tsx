import { useMemo, useState } from "preact/hooks";
import { idOf, known } from "../api/resources";
import { type List, useList } from "../api/watch";
import { matcher } from "../model/format";
import { eventTime, newestFirst } from "../model/state";
import { namespace } from "../settings";
import { useStore } from "../store";
import { t } from "../text";
import { Age, Badge, Card, Check, Heading, Link, Nothing, Search } from "../ui/parts";

export function EventList({ list, limit, more }: { list: List; limit: number; more?: boolean }) {
  const [extra, setExtra] = useState(0);
  const events = useMemo(() => newestFirst(list.items), [list.items]);
  if (events.length === 0) return <Nothing list={list}>{t.events.none}</Nothing>;
  return (
    <>
      <ul class="rows">
        {events.slice(0, limit + extra).map((e) => (
          <li key={idOf(e)} class="event">
            <div>
              <p>
                <Badge tone={e.type === "Warning" ? "warn" : "idle"} label={e.reason ?? e.type} /> <Link to={e.involvedObject} />
              </p>
              <p class="muted">{e.message}</p>
            </div>
            <span class="muted">
              {(e.series?.count ?? e.count) > 1 && `${e.series?.count ?? e.count}× · `}
              <Age time={eventTime(e)} />
            </span>
          </li>
        ))}
      </ul>
      {more && events.length > limit + extra && <button onClick={() => setExtra(extra + 100)}>{t.common.showMore}</button>}
    </>
  );
}

export function Events() {
  const list = useList(known.events, { namespace: useStore(namespace) });
  const [search, setSearch] = useState("");
  const [warnings, setWarnings] = useState(false);
  const matches = matcher(search);
  const items = list.items.filter(
    (e) => (!warnings || e.type === "Warning") && matches(`${e.reason} ${e.involvedObject.name} ${e.message}`),
  );
  return (
    <>
      <Heading title={t.sections.events}>
        <Check label={t.events.onlyWarnings} value={warnings} set={setWarnings} />
        <Search label={t.common.filter} value={search} set={setSearch} />
      </Heading>
      <Card>
        <EventList list={{ ...list, items }} limit={100} more />
      </Card>
    </>
  );
}
