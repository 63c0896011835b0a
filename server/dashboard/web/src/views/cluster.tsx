import { useMay } from "../api/access";
import { request, usePolled } from "../api/client";
import { bytes, dateTime, duration } from "../model/format";
import type { State } from "../model/state";
import { now } from "../settings";
import { useLoaded } from "../store";
import { t } from "../text";
import { Action } from "../ui/dialog";
import { download } from "../ui/download";
import { Card, Heading, Nothing } from "../ui/parts";
import { type Column, Table } from "../ui/table";
import { stateColumn } from "./columns";

const backupPath = "/skiff/v1/backup";

/** Reads one of Skiff's own paths. It asks first, so that the audit log is not filled with refusals. */
function useOwn(path: string, period?: number) {
  const allowed = useMay({ verb: "get", path });
  const { value, error } = usePolled(allowed ? path : undefined, period);
  const nothing = (
    <Nothing list={{ loaded: allowed === false || value, error }}>{allowed ? undefined : t.errors.forbidden}</Nothing>
  );
  return { value, nothing };
}

async function readVersion() {
  const response = await request("/version");
  return t.cluster.versions(response.headers.get("Skiff-Version") ?? "", (await response.json()).gitVersion);
}

export function Cluster() {
  const version = useLoaded("version", readVersion, 60_000).value;
  return (
    <>
      <Heading title={t.sections.cluster} above={version} />
      <Servers />
      <Backups />
      <Certificates />
      <p>
        <a href="/ui/assets/licenses.txt">{t.cluster.licenses}</a>
      </p>
    </>
  );
}

const serverColumns: Column<any>[] = [
  { title: t.common.name, value: (s) => s.id },
  stateColumn((s: any): State =>
    s.answers ? { tone: "ok", label: t.cluster.answers } : { tone: "bad", label: t.cluster.silent },
  ),
  {
    title: t.cluster.role,
    value: (s) =>
      t.cluster.roles[s.leader ? "leader" : s.witness ? "witness" : s.voter ? "voter" : s.external ? "member" : "standby"],
  },
  { title: t.facts.address, value: (s) => s.address },
  { title: t.cluster.behind, value: (s) => s.behind },
];

function Servers() {
  const { value, nothing } = useOwn("/skiff/v1/members/", 5000);
  return (
    <Card title={t.cluster.servers}>
      {value ? <Table label={t.cluster.servers} columns={serverColumns} items={value} id={(s) => s.id} /> : nothing}
    </Card>
  );
}

const backupColumns: Column<any>[] = [
  { title: t.facts.created, value: (b) => b.time, cell: (b) => dateTime(b.time) },
  { title: t.facts.size, value: (b) => b.size, cell: (b) => bytes(b.size) },
  { title: t.common.name, value: (b) => b.name },
];

async function saveBackup(form: FormData) {
  const response = await request(backupPath, { body: { passphrase: form.get("passphrase") }, accept: "*/*" });
  download(`backup-${new Date(now()).toISOString().slice(0, 10)}.skiff`, await response.blob());
}

function Backups() {
  const { value, nothing } = useOwn(backupPath, 60_000);
  const backups: any[] = [...(value?.backups ?? [])].reverse();
  const save = (
    <Action
      label={t.cluster.download}
      question={t.cluster.askDownload}
      access={{ verb: "post", path: backupPath }}
      run={saveBackup}
    >
      <label class="field">
        {t.cluster.passphrase}
        <input name="passphrase" type="password" autocomplete="new-password" />
      </label>
    </Action>
  );
  return (
    <Card title={t.cluster.backups} aside={save}>
      {value && (
        <p class="muted">
          {value.interval ? t.cluster.schedule(duration(value.interval * 1000), value.location) : t.cluster.noSchedule}
        </p>
      )}
      {backups.length ? <Table label={t.cluster.backups} columns={backupColumns} items={backups} id={(b) => b.name} /> : nothing}
    </Card>
  );
}

function validity(certificate: any): State {
  const left = Date.parse(certificate.until) - now();
  return left <= 0
    ? { tone: "bad", label: t.cluster.expired }
    : { tone: left < 7 * 86400_000 ? "warn" : "ok", label: t.cluster.validFor(duration(left)) };
}

const certificateColumns: Column<any>[] = [
  { title: t.common.name, value: (c) => c.name },
  stateColumn(validity),
  { title: t.cluster.until, value: (c) => c.until, cell: (c) => dateTime(c.until) },
  { title: t.cluster.authority, value: (c) => c.authority },
];

function Certificates() {
  const { value, nothing } = useOwn("/skiff/v1/authorities", 60_000);
  return (
    <Card title={t.cluster.certificates} aside={<a href="/ui/skiff-ca.crt">{t.cluster.downloadCA}</a>}>
      {value && (
        <p class="muted">
          {t.cluster.renewal} {value.phase && t.cluster.rotation(value.phase)}
        </p>
      )}
      {value ? (
        <Table label={t.cluster.certificates} columns={certificateColumns} items={value.certificates} id={(c) => c.name} />
      ) : (
        nothing
      )}
    </Card>
  );
}
