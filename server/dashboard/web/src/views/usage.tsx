import { useMemo, useState } from "preact/hooks";
import { json, usePolled } from "../api/client";
import type { Obj, Reference } from "../api/types";
import { bytes, cores, duration, rate } from "../model/format";
import { now } from "../settings";
import { useLoaded } from "../store";
import { t } from "../text";
import { Failure, lazy, Notice } from "../ui/parts";

const Plot = lazy(async () => (await import("../ui/plot")).Plot);

type Field = "cpu" | "memory" | "disk" | "received" | "sent";
type Point = { time: number; sample: Record<Field, number> | null };

/** The server's limit for one request. */
const maxNames = 100;
/** In seconds: between two updates, and how long these are collected before the minutes are read again. */
const [period, detailed] = [5, 600];

/** Returns the minutes that the nodes have kept, followed by the finer samples since then. */
function useHistory(query: string) {
  const kept = useMemo(() => ({ points: [] as Point[], since: -Infinity }), [query]);
  return useLoaded(
    query,
    async () => {
      const whole = now() / 1000 - kept.since > detailed;
      const { latest, minutes, missing } = await json(`/skiff/v1/usage?${query}${whole ? "" : "&latest"}`);
      const time = now() / 1000;
      if (whole)
        [kept.since, kept.points] = [
          time,
          (minutes ?? []).map((sample: any, i: number) => ({ time: time - 60 * i - 30, sample })).reverse(),
        ];
      if (latest) kept.points = [...kept.points, { time, sample: latest }];
      return { points: kept.points, missing: missing as string[] | undefined };
    },
    period * 1000,
  );
}

const spans = [4, 24, 7 * 24, 30 * 24].map((hours) => hours * 3600);

/** Returns the coarser points that the servers have stored, with a gap wherever nothing was measured. */
function useStored(query: string[][] | undefined): Point[] {
  const stored =
    usePolled<(Point & { seconds: number })[]>(query && `/skiff/v1/history/usage?${new URLSearchParams(query)}`, 300_000).value ??
    [];
  return stored.flatMap((p, i) =>
    stored[i + 1]?.time > p.time + p.seconds ? [p, { time: p.time + p.seconds, sample: null }] : [p],
  );
}

/** Plots the sum of what nodes, or pods of one namespace, have used. */
export function Usage({ nodes, pods = [], workload }: { nodes?: Obj[]; pods?: Obj[]; workload?: Reference }) {
  const names = (nodes ?? pods).slice(0, maxNames).map((o) => [nodes ? "node" : "pod", o.metadata.name]);
  const { value, error } = useHistory(`${new URLSearchParams([...names, ["namespace", pods[0]?.metadata.namespace ?? ""]])}`);
  const stored = useStored(
    nodes
      ? names
      : workload && [
          ["namespace", workload.namespace!],
          ["workload", `${workload.kind}/${workload.name}`],
        ],
  );
  const [span, setSpan] = useState(spans[0]);
  if (error) return <Failure error={error} />;
  const recent = value?.points ?? [];
  const points = [...stored.filter((p) => p.time > now() / 1000 - span && p.time < (recent[0]?.time ?? Infinity)), ...recent];
  const plot = (title: string, format: (n: number) => string, ...fields: [Field, string][]) => (
    <div class="card plot">
      <Plot
        title={title}
        format={format}
        binary={format !== cores}
        times={points.map((p) => p.time)}
        lines={fields.map(([field, label]) => ({ label, values: points.map((p) => p.sample?.[field] ?? null) }))}
      />
    </div>
  );
  return (
    <>
      {value?.missing && <Notice tone="warn">{t.usage.missing(value.missing.join(", "))}</Notice>}
      {pods.length > maxNames && <Notice tone="warn">{t.usage.onlyFirst(maxNames)}</Notice>}
      {stored.length > 0 && (
        <div class="tools end">
          <select aria-label={t.usage.span} value={span} onChange={(e) => setSpan(Number(e.currentTarget.value))}>
            {spans.map((s) => (
              <option value={s}>{duration(s * 1000)}</option>
            ))}
          </select>
        </div>
      )}
      <div class="plots">
        {plot(t.common.cpu, cores, ["cpu", ""])}
        {plot(t.common.memory, bytes, ["memory", ""])}
        {nodes ? plot(t.usage.diskSpace, bytes, ["disk", ""]) : plot(t.usage.diskTraffic, rate, ["disk", ""])}
        {plot(t.sections.network, rate, ["received", t.usage.received], ["sent", t.usage.sent])}
      </div>
    </>
  );
}
