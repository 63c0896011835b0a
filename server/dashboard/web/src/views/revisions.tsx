import { rollBack } from "../api/actions";
import { known, selectorText } from "../api/resources";
import type { Obj, Resource } from "../api/types";
import { useList } from "../api/watch";
import { diff } from "../model/diff";
import { toYAML } from "../model/yaml";
import { t } from "../text";
import { Action } from "../ui/dialog";
import { Diff } from "../ui/diff";
import { Age, Badge, Card, Nothing } from "../ui/parts";
import { Overwritten } from "./source";

/** Returns the number and the pod template in a ReplicaSet or a ControllerRevision. */
function revisionOf(o: Obj) {
  const { $patch, ...template } = structuredClone((o.data ?? o).spec.template);
  delete template.metadata?.labels?.["pod-template-hash"];
  return { ...o.metadata, template, number: Number(o.revision ?? o.metadata.annotations?.["deployment.kubernetes.io/revision"]) };
}

const sorted = (_: string, v: any) => (v?.constructor === Object ? Object.fromEntries(Object.entries(v).sort()) : v);
/** A ControllerRevision has its fields in another order. */
const text = (template: object) => toYAML(JSON.parse(JSON.stringify(template, sorted)));

export function Revisions({ resource, object }: { resource: Resource; object: Obj }) {
  const { name, namespace, uid } = object.metadata;
  const list = useList(resource === known.deployments ? known.replicaSets : known.revisions, {
    namespace,
    labelSelector: selectorText(object.spec.selector),
  });
  const revisions = list.items
    .filter((o) => o.metadata.ownerReferences?.some((r) => r.uid === uid))
    .map(revisionOf)
    .sort((a, b) => b.number - a.number);
  if (revisions.length === 0)
    return (
      <Card>
        <Nothing list={list} />
      </Card>
    );
  return (
    <Card>
      <ul class="rows">
        {revisions.map((r, i) => (
          <li key={r.name}>
            <div>
              <p>
                <strong>{t.actions.revision(r.number)}</strong>{" "}
                <span class="muted">
                  <Age time={r.creationTimestamp} ago />
                </span>
              </p>
              <p class="muted">
                {r.annotations?.["kubernetes.io/change-cause"] ?? r.template.spec.containers.map((c: any) => c.image).join(", ")}
              </p>
            </div>
            {i === 0 ? (
              <Badge tone="ok" label={t.actions.current} />
            ) : (
              <Action
                label={t.actions.rollBack}
                question={t.actions.askRollBack(r.number)}
                access={{ verb: "patch", resource, namespace, name }}
                run={() => rollBack(resource, object, r.template)}
              >
                <Overwritten object={object} />
                <Diff lines={diff(text(object.spec.template), text(r.template))} />
              </Action>
            )}
          </li>
        ))}
      </ul>
    </Card>
  );
}
