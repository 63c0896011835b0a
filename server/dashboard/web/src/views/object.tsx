import { useMay } from "../api/access";
import { usePolled } from "../api/client";
import { codeOf } from "../api/http";
import { known, pathOf, selectorText } from "../api/resources";
import type { Obj, Resource } from "../api/types";
import { type List, type Query, useList } from "../api/watch";
import { hasEnded, ownerOf, stateOf } from "../model/state";
import { listHref, objectHref } from "../route";
import { t } from "../text";
import { Boundary, Heading, lazy, Nothing } from "../ui/parts";
import { Actions } from "./actions";
import { Logs } from "./logs";
import { builtInKind, Summary } from "./summary";
import { Usage } from "./usage";

const Shell = lazy(async () => (await import("./shell")).Shell);
const Edit = lazy(async () => (await import("./editor")).Edit);
const Revisions = lazy(async () => (await import("./revisions")).Revisions);

export const rolledOut = [known.deployments, known.statefulSets, known.daemonSets];

/** Returns how to find the pods of an object, if it has any. */
function podQuery(resource: Resource, o: Obj): Query | undefined {
  const { namespace, name } = o.metadata;
  if (resource === known.nodes) return { fieldSelector: `spec.nodeName=${name}` };
  if (resource === known.cronJobs) return { namespace, labelSelector: "batch.kubernetes.io/job-name" };
  if (resource === known.services && o.spec.selector)
    return { namespace, labelSelector: selectorText({ matchLabels: o.spec.selector }) };
  if ([...rolledOut, known.replicaSets, known.jobs].includes(resource))
    return { namespace, labelSelector: selectorText(o.spec.selector) };
}

function usePods(resource: Resource, o: Obj | undefined): List | undefined {
  const query = o && podQuery(resource, o);
  const list = useList(query && known.pods, query);
  const jobs = useList(o && resource === known.cronJobs ? known.jobs : undefined, { namespace: o?.metadata.namespace });
  if (o && resource === known.pods) return { items: [o], loaded: true };
  if (resource !== known.cronJobs) return query && list;
  const own = new Set(jobs.items.filter((job) => ownerOf(job)?.name === o?.metadata.name).map((job) => job.metadata.name));
  return { ...list, items: list.items.filter((pod) => own.has(ownerOf(pod)?.name ?? "")) };
}

interface Props {
  resource: Resource;
  namespace?: string;
  name: string;
  tab?: string;
  /** The container whose logs are shown. */
  detail?: string;
}

export function ObjectPage({ resource, namespace, name, tab = "summary", detail }: Props) {
  const list = useList(resource, { namespace, fieldSelector: `metadata.name=${name.replace(/[\\,=]/g, "\\$&")}` });
  // Some users may read an object, but not watch it.
  const polled = usePolled<Obj>(codeOf(list.error) === 403 ? pathOf(resource, namespace, name) : undefined, 5000);
  const object = list.items[0] ?? polled.value;
  const pods = usePods(resource, object);
  const runs = pods && resource !== known.nodes;
  const ofPods = { resource: known.pods, namespace, name: resource === known.pods ? name : undefined };
  const mayRead = useMay(runs ? { ...ofPods, verb: "get", subresource: "log" } : undefined);
  const mayEnter = useMay(runs ? { ...ofPods, verb: "create", subresource: "exec" } : undefined);
  const above = (
    <>
      <a href={listHref(resource)}>{resource.kind}</a>
      {namespace && ` · ${namespace}`}
    </>
  );
  if (!object)
    return (
      <>
        <Heading title={name} above={above} />
        <Nothing list={list}>{t.errors.gone}</Nothing>
      </>
    );
  const tabs = {
    summary: () => <Summary resource={resource} object={object} pods={pods} />,
    logs: runs && mayRead && (() => <Logs pods={pods} container={detail} />),
    shell: runs && mayEnter && (() => <Shell pods={pods.items} />),
    usage:
      pods &&
      (() =>
        runs ? (
          <Usage workload={{ kind: resource.kind, namespace, name }} pods={pods.items.filter((p) => !hasEnded(p))} />
        ) : (
          <Usage nodes={[object]} />
        )),
    revisions: rolledOut.includes(resource) && (() => <Revisions resource={resource} object={object} />),
    yaml: () => <Edit resource={resource} object={object} />,
  };
  const offered = (Object.keys(tabs) as (keyof typeof tabs)[]).filter((key) => tabs[key]);
  const shown = offered.find((key) => key === tab);
  const content = shown && tabs[shown];
  return (
    <>
      <Heading title={name} above={above} state={stateOf(builtInKind(resource), object)}>
        <Actions resource={resource} object={object} />
      </Heading>
      <nav class="tabs" aria-label={name}>
        {offered.map((key) => (
          <a key={key} href={objectHref(resource, object.metadata, key)} aria-current={key === tab ? "page" : undefined}>
            {t.tabs[key]}
          </a>
        ))}
      </nav>
      <Boundary key={tab}>
        {content ? content() : <Nothing list={{ loaded: !runs || mayEnter !== undefined }}>{t.errors.notAllowed}</Nothing>}
      </Boundary>
    </>
  );
}
