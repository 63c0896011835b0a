import { useMemo, useState } from "preact/hooks";
import { useResources } from "../api/discovery";
import { findKind, known } from "../api/resources";
import { type List, useList } from "../api/watch";
import { type Box, dataFlows, type Flow, requestFlows } from "../model/flows";
import { matcher } from "../model/format";
import { namespace } from "../settings";
import { useStore } from "../store";
import { t } from "../text";
import { Card, Heading, Link, Nothing, Search } from "../ui/parts";
import { LocalVolumes } from "./volumes";

export function Network() {
  const query = { namespace: useStore(namespace) };
  const routeKind = findKind(useResources().all, "gateway.networking.k8s.io/v1", "HTTPRoute");
  const lists = [known.ingresses, routeKind, known.services, known.slices].map((r) => useList(r, query));
  const [ingresses, routes, services, slices] = lists;
  const loaded = lists.every((l) => l.loaded) && !services.error;
  const flows = useMemo(
    () =>
      loaded
        ? requestFlows(ingresses.items, routes.items, services.items, slices.error ? undefined : slices.items, query.namespace)
        : [],
    lists,
  );
  return <Flows title={t.sections.network} about={t.flows.requests} flows={flows} list={{ ...services, loaded }} />;
}

export function Storage() {
  const query = { namespace: useStore(namespace) };
  const lists = [known.pods, known.claims, known.volumes, known.nodes].map((r) => useList(r, query));
  const [pods, claims, volumes, nodes] = lists;
  const loaded = lists.every((l) => l.loaded) && !claims.error;
  const flows = useMemo(
    () =>
      loaded ? dataFlows(pods.items, claims.items, volumes.items, !query.namespace, nodes.error ? undefined : nodes.items) : [],
    lists,
  );
  return (
    <>
      <Flows title={t.sections.storage} about={t.flows.data} flows={flows} list={{ ...claims, loaded }} />
      <LocalVolumes />
    </>
  );
}

function Flows({ title, about, flows, list }: { title: string; about: string; flows: Flow[]; list: List }) {
  const [search, setSearch] = useState("");
  const [limit, setLimit] = useState(30);
  const matches = matcher(search);
  const found = flows.filter((f) => matches(f.id + f.columns.flat().map((b) => ` ${b.title}`)));
  return (
    <>
      <Heading title={title} above={about}>
        <Search label={t.common.filter} value={search} set={setSearch} />
      </Heading>
      {found.length === 0 && (
        <Card>
          <Nothing list={list}>{flows.length ? t.common.noMatch : undefined}</Nothing>
        </Card>
      )}
      {found.slice(0, limit).map(({ id, columns }) => (
        <ol class="card flow" key={id} aria-label={id}>
          {columns.map((boxes, i) => (
            <li>
              {i > 0 && <Wires from={columns[i - 1]} to={boxes} />}
              <div class="column">
                {boxes.map((box) => (
                  <FlowBox {...box} />
                ))}
              </div>
            </li>
          ))}
        </ol>
      ))}
      {found.length > limit && <button onClick={() => setLimit(limit + 50)}>{t.common.showMore}</button>}
    </>
  );
}

const FlowBox = ({ kind, title, note, tone, missing, link }: Box) => (
  <div class={`box ${tone} ${missing ? "missing" : ""}`} title={[title, note].filter(Boolean).join("\n")}>
    <small>{kind}</small>
    {link ? <Link to={link}>{title}</Link> : <span>{title}</span>}
    <small>{note}</small>
  </div>
);

/** The height of a box with the gap below it, in pixels. All are the same, so that nothing has to be measured. */
const pitch = 76;

function Wires({ from, to }: { from: Box[]; to: Box[] }) {
  const height = Math.max(from.length, to.length) * pitch;
  const middle = (boxes: Box[], i: number) => height / 2 + (i - (boxes.length - 1) / 2) * pitch;
  return (
    <svg class="wires" width="56" height={height} aria-hidden="true">
      {from.flatMap((_, i) =>
        to.map((box, j) => {
          const [a, b] = [middle(from, i), middle(to, j)];
          return <path class={box.tone} d={`M0 ${a}C26 ${a} 22 ${b} 48 ${b}H55M50 ${b - 4}l5 4-5 4`} />;
        }),
      )}
    </svg>
  );
}
