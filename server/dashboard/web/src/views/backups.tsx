import { useEffect, useState } from "preact/hooks";
import { json } from "../api/client";
import { known } from "../api/resources";
import { useList } from "../api/watch";
import { bytes, dateTime } from "../model/format";
import { claimOf, type LocalVolume, type Saved, volumesPath } from "../model/volumes";
import { t } from "../text";
import { Action } from "../ui/dialog";
import { Age, Badge, Card, Failure, type Parent } from "../ui/parts";
import { type Column, Table } from "../ui/table";

const words = t.volumeData;

/** A button for an order of `skiff volume`. The fields of its form are those of the order. */
function Order({ verb, volume, children }: Parent & { verb: keyof typeof words.orders; volume: LocalVolume }) {
  const path = volumesPath + verb;
  return (
    <Action
      label={words.orders[verb].label}
      question={words.orders[verb].question(claimOf(volume))}
      danger={verb === "restore" || verb === "failover"}
      access={{ verb: "post", path }}
      run={(form) => json(path, { body: { ...Object.fromEntries(form), claims: [claimOf(volume)] } })}
    >
      {children}
    </Action>
  );
}

function BackupField({ claim }: { claim: string }) {
  const [found, setFound] = useState<{ backups?: Saved[]; error?: Error }>({});
  useEffect(
    () => void json(`${volumesPath}backups`, { body: { claims: [claim] } }).then(setFound, (error) => setFound({ error })),
    [claim],
  );
  return (
    <label class="field">
      {words.backup}
      <select name="backup" required>
        {[...(found.backups ?? [])].reverse().map((b) => (
          <option key={b.id} value={b.id}>
            {dateTime(b.time)}, {bytes(b.bytes)}, {b.consistency}
          </option>
        ))}
      </select>
      <Failure error={found.error} />
    </label>
  );
}

function NodeField({ except }: { except: string }) {
  const names = useList(known.nodes).items.map((n) => n.metadata.name);
  return (
    <label class="field">
      {t.volumes.node}
      <select name="node" required>
        {names.map((name) => name !== except && <option key={name}>{name}</option>)}
      </select>
    </label>
  );
}

const Orders = ({ volume }: { volume: LocalVolume }) => (
  <div class="tools end">
    {volume.data?.transfer ? (
      <Order verb="cancel" volume={volume} />
    ) : (
      <>
        <Order verb="backup" volume={volume} />
        <Order verb="restore" volume={volume}>
          <BackupField claim={claimOf(volume)} />
        </Order>
        <Order verb="move" volume={volume}>
          <NodeField except={volume.node} />
        </Order>
        {volume.data?.standby?.time && <Order verb="failover" volume={volume} />}
      </>
    )}
  </div>
);

function Activity({ volume: { data, state } }: { volume: LocalVolume }) {
  const { transfer, backup, last, standby } = data ?? {};
  const recent = last?.ended && Date.now() - Date.parse(last.ended) < 3_600_000 ? last : undefined;
  const copied = (n?: number) => (n ? `, ${bytes(n)}` : "");
  if (transfer && !transfer.error)
    return <>{words.transfer(transfer.kind, transfer.to.node) + copied(transfer.progress?.bytes)}</>;
  if (backup && (backup.progress || backup.requested !== backup.answered))
    return <>{words.backingUp + copied(backup.progress?.bytes)}</>;
  const error = transfer?.error ?? recent?.error ?? backup?.error ?? standby?.error;
  return <span title={error}>{error ? <Badge tone="warn" label={words.failed} /> : state}</span>;
}

const latest = (v: LocalVolume) => v.data?.backup?.latest;
const growth = (v: LocalVolume) => v.data?.backup?.growth ?? 0;
const ageColumn = (title: string, time: (v: LocalVolume) => string | undefined): Column<LocalVolume> => ({
  title,
  value: (v) => time(v) ?? "",
  cell: (v) => (time(v) ? <Age time={time(v)} ago /> : words.none),
});
const columns: Column<LocalVolume>[] = [
  { title: t.flows.claim, value: claimOf },
  { title: t.volumes.node, value: (v) => v.node },
  { title: t.volumes.state, value: (v) => v.state, cell: (v) => <Activity volume={v} /> },
  { title: t.facts.size, value: (v) => latest(v)?.bytes ?? 0, cell: (v) => latest(v) && bytes(latest(v)!.bytes) },
  { title: words.growth, value: growth, cell: (v) => latest(v) && (growth(v) < 0 ? "−" : "+") + bytes(Math.abs(growth(v))) },
  ageColumn(words.backup, (v) => latest(v)?.time),
  ageColumn(words.standby, (v) => v.data?.standby?.time),
  { title: t.volumes.orders, value: () => "", cell: (v) => <Orders volume={v} /> },
];

/** The backups and standbys of the local volumes that claims have. */
export const VolumeData = ({ volumes, summary }: { volumes: LocalVolume[]; summary?: string }) => (
  <Card title={words.title}>
    {summary && <p class="muted">{words.summary(summary)}</p>}
    <Table label={words.title} columns={columns} items={volumes} id={(v) => v.name} />
  </Card>
);
