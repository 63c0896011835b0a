import { useEffect, useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { followLog, type Line, type Source } from "../api/logs";
import { known } from "../api/resources";
import type { Obj } from "../api/types";
import { type List, useList } from "../api/watch";
import { matcher } from "../model/format";
import { containersOf } from "../model/state";
import { namespace } from "../settings";
import { useStore } from "../store";
import { language, t } from "../text";
import { Check, Heading, Nothing, Notice, Search } from "../ui/parts";
import { download } from "../ui/download";

/** Bounds on the streams from the server, the lines that can be searched, and those in the document. */
const [maxSources, maxKept, pageSize] = [30, 10_000, 500];

interface Entry extends Line {
  id: number;
  from: string;
  color: number;
}

export function AllLogs() {
  const list = useList(known.pods, { namespace: useStore(namespace) });
  const [search, setSearch] = useState("");
  const items = useMemo(() => {
    const matches = matcher(search);
    return list.items.filter((p) =>
      matches(`${p.metadata.name} ${Object.entries(p.metadata.labels ?? {}).map((l) => l.join("="))}`),
    );
  }, [list, search]);
  return (
    <>
      <Heading title={t.sections.logs}>
        <Search label={t.logs.whichPods} value={search} set={setSearch} />
      </Heading>
      <Logs pods={{ ...list, items }} />
    </>
  );
}

/** Returns the logs that can be read, by the IDs of their containers. A restart makes a new one. */
function sourcesOf(pods: Obj[], only: string, previous: boolean): Map<string, Source> {
  const sources = new Map<string, Source>();
  for (const pod of pods) {
    for (const { spec, status } of containersOf(pod)) {
      const { running, terminated } = status?.state ?? {};
      const id = previous || !(running || terminated) ? status?.lastState?.terminated?.containerID : status.containerID;
      if (id && (!only || spec.name === only))
        sources.set(id, { pod, container: spec.name, previous, running: !!running && !previous });
    }
  }
  return sources;
}

/** Follows sources, and returns their lines by time. Those of a container that has ended stay. */
function useEntries(sources: Map<string, Source>, wanted: Set<string>, view: string) {
  const [entries, setEntries] = useState<Entry[]>([]);
  const [failure, setFailure] = useState("");
  const latest = useRef(sources);
  latest.current = sources;
  const state = useMemo(
    () => ({ streams: new Map<string, { from: string; stop: AbortController }>(), fresh: [] as Entry[], next: 0 }),
    [view],
  );
  useEffect(() => {
    setEntries([]);
    const timer = setInterval(() => {
      const fresh = state.fresh.splice(0);
      if (fresh.length)
        setEntries((old) =>
          old
            .concat(fresh)
            .sort((a, b) => (a.time < b.time ? -1 : a.time > b.time ? 1 : a.id - b.id))
            .slice(-maxKept),
        );
    }, 200);
    return () => (clearInterval(timer), state.streams.forEach((s) => s.stop.abort()));
  }, [state]);
  useEffect(() => {
    for (const [id, { from, stop }] of state.streams) {
      if (sources.has(id)) continue;
      stop.abort();
      state.streams.delete(id);
      if (!wanted.has(from.split("/")[0])) setEntries((old) => old.filter((e) => e.from !== from));
    }
    for (const [id, source] of sources) {
      if (state.streams.has(id)) continue;
      const [from, stop] = [`${source.pod.metadata.name}/${source.container}`, new AbortController()];
      const color = state.streams.size % 6;
      state.streams.set(id, { from, stop });
      const add = (lines: Line[]) =>
        (state.fresh = state.fresh.concat(lines.map((l) => ({ ...l, from, color, id: state.next++ }))).slice(-maxKept));
      followLog(
        () => latest.current.get(id) ?? source,
        Math.min(2000, Math.floor(maxKept / sources.size)),
        stop.signal,
        add,
        (error) => setFailure(error?.message ?? ""),
      );
    }
  }, [state, [...sources.keys()].join()]);
  return { entries, failure };
}

const clockTime = new Intl.DateTimeFormat(language, { timeStyle: "medium", hourCycle: "h23" });

export function Logs({ pods, container = "" }: { pods: List; container?: string }) {
  const [only, setOnly] = useState(container);
  const [previous, setPrevious] = useState(false);
  const [search, setSearch] = useState("");
  const [limit, setLimit] = useState(pageSize);
  /** While the user reads further up, the lines stand still. */
  const [held, setHeld] = useState<Entry[]>();
  const all = useMemo(() => sourcesOf(pods.items, only, previous), [pods.items, only, previous]);
  const names = useMemo(
    () => [...new Set(pods.items.flatMap((p) => p.spec.containers.concat(p.spec.initContainers ?? []).map((c: any) => c.name)))],
    [pods.items],
  );
  const wanted = useMemo(() => new Set(pods.items.map((p) => p.metadata.name)), [pods.items]);
  const { entries, failure } = useEntries(new Map([...all].slice(0, maxSources)), wanted, `${only} ${previous}`);
  const needle = search.toLowerCase();
  const found = useMemo(
    () => (held ?? entries).filter((e) => !needle || e.text.toLowerCase().includes(needle)),
    [held ?? entries, needle],
  );
  const pane = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => void (held || (pane.current!.scrollTop = pane.current!.scrollHeight)), [found, held]);
  useEffect(() => setHeld(undefined), [only, previous, search]);
  const onScroll = ({ scrollHeight, scrollTop, clientHeight }: HTMLElement) =>
    setHeld(scrollHeight - scrollTop - clientHeight > 40 ? (held ?? entries) : undefined);
  return (
    <>
      <div class="tools">
        <Search label={t.logs.search} value={search} set={setSearch} />
        {names.length > 1 && (
          <select aria-label={t.common.container} value={only} onChange={(e) => setOnly(e.currentTarget.value)}>
            <option value="">{t.logs.allContainers}</option>
            {names.slice(0, 200).map((name) => (
              <option value={name}>{name}</option>
            ))}
          </select>
        )}
        <Check label={t.logs.previous} value={previous} set={setPrevious} />
        <button onClick={() => download("logs.txt", new Blob(found.map((e) => `${e.time} ${e.from} ${e.text}\n`)))}>
          {t.logs.download}
        </button>
        {held && (
          <button class="primary" onClick={() => setHeld(undefined)}>
            {t.logs.follow}
          </button>
        )}
      </div>
      {failure && <Notice tone="bad">{failure}</Notice>}
      {all.size > maxSources && <Notice tone="warn">{t.logs.tooMany(maxSources, all.size)}</Notice>}
      <div
        class="console log"
        ref={pane}
        role="log"
        aria-live="off"
        aria-label={t.sections.logs}
        tabIndex={0}
        onScroll={(e) => onScroll(e.currentTarget)}
      >
        {found.length > limit && <button onClick={() => setLimit(limit + 2 * pageSize)}>{t.logs.earlier}</button>}
        {found.length === 0 && <Nothing list={pods}>{entries.length ? t.common.noMatch : t.logs.none}</Nothing>}
        {found.slice(-limit).map((e) => (
          <p key={e.id}>
            <time>{Date.parse(e.time) ? clockTime.format(new Date(e.time)) : ""}</time>{" "}
            {all.size > 1 && <span class={`from c${e.color}`}>{e.from} </span>}
            {highlight(e.text, needle)}
          </p>
        ))}
      </div>
    </>
  );
}

function highlight(text: string, needle: string) {
  const at = needle ? text.toLowerCase().indexOf(needle) : -1;
  return at < 0 ? text : [text.slice(0, at), <mark>{text.slice(at, at + needle.length)}</mark>, text.slice(at + needle.length)];
}
