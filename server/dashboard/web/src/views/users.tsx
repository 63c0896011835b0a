import { restart } from "../api/actions";
import { known } from "../api/resources";
import type { Obj } from "../api/types";
import { useList } from "../api/watch";
import { ownerOf } from "../model/state";
import { uses } from "../model/uses";
import { objectHref } from "../route";
import { t } from "../text";
import { Action } from "../ui/dialog";
import { Card, Nothing } from "../ui/parts";

const restartable = [known.deployments, known.statefulSets, known.daemonSets];
const searched = [...restartable, known.cronJobs, known.pods, known.ingresses];

/** Lists what uses a ConfigMap or a Secret. Most programs only read it when they start. */
export function Users({ kind, object }: { kind: string; object: Obj }) {
  const { namespace, name } = object.metadata;
  const lists = searched.map((r) => useList(r, { namespace }));
  const found = searched.flatMap((resource, i) =>
    lists[i].items
      .filter((o) => {
        if (resource === known.ingresses) return kind === "Secret" && o.spec.tls?.some((x: any) => x.secretName === name);
        if (resource === known.pods) return ownerOf(o)?.apiVersion !== "apps/v1" && uses(o.spec, kind, name);
        return uses((o.spec.jobTemplate ?? o).spec.template.spec, kind, name);
      })
      .map((user) => ({ resource, user })),
  );
  return (
    <Card title={t.facts.usedBy}>
      {found.length === 0 && <Nothing list={lists.find((l) => l.error || !l.loaded) ?? lists[0]} />}
      <ul class="rows">
        {found.slice(0, 100).map(({ resource, user }) => (
          <li key={user.metadata.uid}>
            <a href={objectHref(resource, user.metadata)}>
              {resource.kind} {user.metadata.name}
            </a>
            {restartable.includes(resource) && (
              <Action
                label={t.actions.restart}
                question={t.actions.askRestart(user.metadata.name)}
                access={{ verb: "patch", resource, namespace, name: user.metadata.name }}
                run={() => restart(resource, user)}
              />
            )}
          </li>
        ))}
      </ul>
    </Card>
  );
}
