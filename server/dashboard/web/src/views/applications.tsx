import { useState } from "preact/hooks";
import { type Application, toneOf, useHealth } from "../api/health";
import { bytes } from "../model/format";
import type { State } from "../model/state";
import { href } from "../route";
import { t } from "../text";
import { Age, Badge, Card, Facts, Link } from "../ui/parts";
import { type Entry, useEntries } from "./history";

function stateOf(a: Application, unknown: boolean): State {
  if (unknown) return { tone: "idle", label: t.state.unknown };
  if (a.severity) return { tone: toneOf(a.severity), label: t.applications[a.severity] };
  if (a.pods === 0) return { tone: "idle", label: a.source === "CronJob" ? t.state.scheduled : t.state.stopped };
  return a.readyPods < a.pods
    ? { tone: "warn", label: t.state.readyOf(a.readyPods, a.pods) }
    : { tone: "ok", label: t.state.running };
}

export function Applications({ namespace }: { namespace: string }) {
  const { report, unknown } = useHealth();
  const [limit, setLimit] = useState(24);
  const entries = useEntries({ namespace }, 30_000).value?.entries ?? [];
  const all = (report?.applications ?? [])
    .filter((a) => !namespace || a.namespace === namespace)
    .sort((a, b) => Number(!a.severity) - Number(!b.severity));
  return (
    <>
      <div class="applications">
        {all.slice(0, limit).map((a) => (
          <Card key={`${a.namespace}/${a.name}`} title={a.name} aside={<Badge {...stateOf(a, unknown)} />}>
            <Details a={a} changes={entries.filter((e) => e.application === a.name && e.object?.namespace === a.namespace)} />
          </Card>
        ))}
      </div>
      {all.length > limit && <button onClick={() => setLimit(limit + 100)}>{t.common.showMore}</button>}
    </>
  );
}

const Details = ({ a, changes }: { a: Application; changes: Entry[] }) => (
  <Facts
    facts={[
      [
        `${a.source} · ${a.namespace}`,
        a.workloads.map((w) => (
          <p>
            <Link to={w} />
          </p>
        )),
      ],
      [
        t.applications.open,
        a.urls?.slice(0, 3).map((url) => (
          <p>
            <a href={url} target="_blank" rel="noreferrer">
              {url}
            </a>
          </p>
        )),
      ],
      [
        t.volumes.affected,
        a.volumes?.map((v) => (
          <p>
            {v.claim}, {v.used ? t.common.of(bytes(v.used), bytes(v.capacity)) : bytes(v.capacity)},{" "}
            {v.lastBackup ? (
              <>
                {t.applications.backedUp} <Age time={v.lastBackup} ago />
              </>
            ) : (
              t.applications.noBackup
            )}
          </p>
        )),
      ],
      [
        t.applications.changes,
        <>
          {changes.slice(0, 2).map((e) => (
            <p>
              {e.text}{" "}
              <span class="muted">
                {e.user} <Age time={e.time} ago />
              </span>
            </p>
          ))}
          <a href={href("history", `application/${a.namespace}/${a.name}`)}>{t.sections.history}</a>
        </>,
      ],
    ]}
  />
);
