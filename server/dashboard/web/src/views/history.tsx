import { useState } from "preact/hooks";
import { usePolled } from "../api/client";
import { type Severity, toneOf } from "../api/health";
import type { Reference } from "../api/types";
import { dateTime } from "../model/format";
import { route } from "../route";
import { namespace } from "../settings";
import { useStore } from "../store";
import { t } from "../text";
import { Badge, Card, Heading, Nothing } from "../ui/parts";

/** See server/history. */
export interface Entry {
  time: string;
  type: string;
  object?: Reference;
  application?: string;
  text: string;
  user?: string;
  severity?: Severity;
  log?: string;
}

type Query = Record<string, string>;

export const useEntries = (query: Query, period: number) =>
  usePolled<{ entries: Entry[]; more?: boolean }>(`/skiff/v1/history?${new URLSearchParams(query)}`, period);

export function History() {
  const [only, object = ""] = [useStore(namespace), useStore(route)[1]];
  return (
    <>
      <Heading title={t.sections.history} above={object} />
      <Card>
        <Timeline key={only} query={{ namespace: only, object }} />
      </Card>
    </>
  );
}

function Timeline({ query }: { query: Query }) {
  const [expanded, setExpanded] = useState(false);
  const { value, error } = useEntries({ ...query, limit: "100" }, query.before ? 0 : 10_000);
  if (!value?.entries.length) return <Nothing list={{ loaded: !!value, error }} />;
  return (
    <>
      <ul class="rows">
        {value.entries.map((e) => (
          <li key={e.time}>
            <div>
              <p class="muted">{[dateTime(e.time), e.user].filter(Boolean).join(" · ")}</p>
              <p>{e.text}</p>
              {e.log && <pre>{e.log}</pre>}
            </div>
            <Badge tone={e.severity ? toneOf(e.severity) : "idle"} label={e.type} />
          </li>
        ))}
      </ul>
      {value.more &&
        (expanded ? (
          <Timeline query={{ ...query, before: value.entries.at(-1)!.time }} />
        ) : (
          <button onClick={() => setExpanded(true)}>{t.common.showMore}</button>
        ))}
    </>
  );
}
