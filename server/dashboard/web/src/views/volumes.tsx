import { useMay } from "../api/access";
import { json, request, usePolled } from "../api/client";
import { known } from "../api/resources";
import type { Obj } from "../api/types";
import { useList } from "../api/watch";
import { bytes, dateTime, quantity } from "../model/format";
import { claimNamespace, claimOf, fatesOf, type LocalVolume, volumesPath as path } from "../model/volumes";
import { namespace } from "../settings";
import { pause, useStore } from "../store";
import { t } from "../text";
import { Action } from "../ui/dialog";
import { Card, Empty, Notice } from "../ui/parts";
import { type Column, Table } from "../ui/table";
import { VolumeData } from "./backups";

interface Report {
  volumes: LocalVolume[];
  backups?: string;
  unasked?: Record<string, string>;
}

/** Reads the local volumes of all nodes every period (ms), if the user may. */
function useReport(period: number) {
  const allowed = useMay({ verb: "get", path });
  return { allowed, ...usePolled<Report>(allowed ? path : undefined, period) };
}

const order = ({ node, name }: LocalVolume) => ({ node, name });

/** The server takes one step at a time, and says what it waits for. */
async function undelete(volume: LocalVolume, form: FormData) {
  const body = { ...order(volume), as: form.get("claim"), replace: form.has("replace") };
  const limit = AbortSignal.timeout(180_000);
  for (;;) {
    const { waiting } = await json(`${path}undelete`, { body });
    if (!waiting) return;
    if (!(await pause(500, limit))) throw new Error(t.volumes.stillWaiting(waiting));
  }
}

function Orders({ volume }: { volume: LocalVolume }) {
  const verb = volume.state === "Deleted" ? "purge" : "delete";
  return (
    <div class="tools end">
      <Action
        label={t.volumes.undelete}
        question={t.volumes.askUndelete}
        access={{ verb: "post", path: `${path}undelete` }}
        run={(form) => undelete(volume, form)}
      >
        <label class="field">
          {t.flows.claim}
          <input name="claim" required defaultValue={claimOf(volume)} />
        </label>
        <label>
          <input name="replace" type="checkbox" /> {t.volumes.replace}
        </label>
      </Action>
      {volume.state !== "Released" && (
        <Action
          danger
          label={t.volumes[verb].label}
          question={t.volumes[verb].question(claimOf(volume))}
          access={{ verb: "post", path: path + verb }}
          run={() => request(path + verb, { body: order(volume) })}
        />
      )}
    </div>
  );
}

const claimColumn: Column<LocalVolume> = { title: t.flows.claim, value: claimOf };
const nodeColumn: Column<LocalVolume> = { title: t.volumes.node, value: (v) => v.node };
const ordersColumn: Column<LocalVolume> = { title: t.volumes.orders, value: () => "", cell: (v) => <Orders volume={v} /> };
const timeColumn = (field: "deleted" | "expires"): Column<LocalVolume> => ({
  title: t.volumes[field],
  value: (v) => v[field]!,
  cell: (v) => dateTime(v[field]!),
});
const trashColumns: Column<LocalVolume>[] = [
  claimColumn,
  nodeColumn,
  { title: t.facts.size, value: (v) => v.bytes ?? 0, cell: (v) => (v.bytes ? bytes(v.bytes) : "") },
  timeColumn("deleted"),
  timeColumn("expires"),
  ordersColumn,
];
const unclaimedColumns: Column<LocalVolume>[] = [
  claimColumn,
  nodeColumn,
  { title: t.flows.volume, value: (v) => v.name },
  { title: t.volumes.state, value: (v) => v.state },
  ordersColumn,
];

/** The local volumes: those of claims, those that are orphaned or released, and those in the trash. */
export function LocalVolumes() {
  const { allowed, value, error } = useReport(3000);
  const only = useStore(namespace);
  if (!allowed) return null;
  const having = (...states: string[]) =>
    value?.volumes.filter((v) => states.includes(v.state) && (!only || v.namespace === only)) ?? [];
  const [trash, unclaimed, unasked] = [having("Deleted"), having("Orphaned", "Released"), Object.keys(value?.unasked ?? {})];
  const id = (v: LocalVolume) => `${v.node}/${v.name}`;
  const claimed = having("Bound", "Missing", "Unknown");
  return (
    <>
      {claimed.length > 0 && <VolumeData volumes={claimed} summary={value?.backups} />}
      {unclaimed.length > 0 && (
        <Card title={t.volumes.unclaimed}>
          <Table label={t.volumes.unclaimed} columns={unclaimedColumns} items={unclaimed} id={id} />
        </Card>
      )}
      <Card title={t.volumes.trash}>
        {unasked.length > 0 && <Notice tone="warn">{t.volumes.unasked(unasked.join(", "))}</Notice>}
        {trash.length > 0 ? (
          <Table label={t.volumes.trash} columns={trashColumns} items={trash} id={id} />
        ) : (
          <Empty>{error?.message ?? (value ? t.volumes.empty : t.common.loading)}</Empty>
        )}
      </Card>
    </>
  );
}

/** Lists the volumes that go with an object, for the dialog that deletes it. */
export function Consequences({ kind, object }: { kind: string; object: Obj }) {
  const where = claimNamespace(kind, object);
  const claims = useList(where ? known.claims : undefined, { namespace: where });
  const volumes = useList(useMay({ verb: "list", resource: known.volumes }) ? known.volumes : undefined);
  const fates = fatesOf(kind, object, claims.items, volumes.items, useReport(60_000).value?.volumes ?? []);
  if (where && claims.error) return <Notice tone="warn">{t.volumes.unknownClaims}</Notice>;
  if (where && !claims.loaded) return <p class="muted">{t.common.loading}</p>;
  return fates.length === 0 ? null : (
    <ul class="rows" aria-label={t.volumes.affected}>
      {fates.map(([{ metadata, spec }, fate]) => (
        <li key={metadata.name}>
          <span>
            <strong>{t.volumes.of(metadata.name, bytes(quantity(spec.resources?.requests?.storage)))}</strong>{" "}
            {t.volumes.fates[fate]}
          </span>
        </li>
      ))}
    </ul>
  );
}
