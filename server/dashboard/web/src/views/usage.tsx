import { useMemo } from "preact/hooks";
import { json } from "../api/client";
import type { Obj } from "../api/types";
import { bytes, cores, rate } from "../model/format";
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

/** Plots the sum of what nodes, or pods of one namespace, have used. */
export function Usage({ nodes, pods = [] }: { nodes?: Obj[]; pods?: Obj[] }) {
  const names = (nodes ?? pods).slice(0, maxNames).map((o) => [nodes ? "node" : "pod", o.metadata.name]);
  const { value, error } = useHistory(`${new URLSearchParams([...names, ["namespace", pods[0]?.metadata.namespace ?? ""]])}`);
  if (error) return <Failure error={error} />;
  const points = value?.points ?? [];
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
      <div class="plots">
        {plot(t.common.cpu, cores, ["cpu", ""])}
        {plot(t.common.memory, bytes, ["memory", ""])}
        {nodes ? plot(t.usage.diskSpace, bytes, ["disk", ""]) : plot(t.usage.diskTraffic, rate, ["disk", ""])}
        {plot(t.sections.network, rate, ["received", t.usage.received], ["sent", t.usage.sent])}
      </div>
    </>
  );
}
