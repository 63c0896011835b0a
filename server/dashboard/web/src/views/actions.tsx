import { change, remove, restart, runNow, scale } from "../api/actions";
import { known } from "../api/resources";
import type { Obj, Resource } from "../api/types";
import { listHref } from "../route";
import { t } from "../text";
import { Action } from "../ui/dialog";
import { Overwritten } from "./source";
import { Consequences } from "./volumes";

/** The buttons of an object. */
export function Actions({ resource, object }: { resource: Resource; object: Obj }) {
  const { name, namespace } = object.metadata;
  const is = (...kinds: Resource[]) => kinds.includes(resource);
  const access = { verb: "patch", resource, namespace, name };
  const toggle = (field: string, texts: { label: string; question: string }[]) => (
    <Action
      {...texts[object.spec?.[field] ? 1 : 0]}
      access={access}
      run={() => change(resource, object, { [field]: !object.spec?.[field] })}
    >
      <Overwritten object={object} />
    </Action>
  );
  return (
    <>
      {is(known.deployments, known.statefulSets, known.replicaSets) && (
        <Action
          label={t.actions.scale}
          question={t.actions.askScale(name)}
          access={{ ...access, subresource: "scale" }}
          run={(form) => scale(resource, object, Number(form.get("replicas")))}
        >
          <Overwritten object={object} />
          <label class="field">
            {t.actions.replicas}
            <input name="replicas" type="number" min={0} required defaultValue={object.spec.replicas} />
          </label>
        </Action>
      )}
      {is(known.deployments, known.statefulSets, known.daemonSets) && (
        <Action
          label={t.actions.restart}
          question={t.actions.askRestart(name)}
          access={access}
          run={() => restart(resource, object)}
        />
      )}
      {is(known.cronJobs) && (
        <Action
          label={t.actions.runNow}
          question={t.actions.askRunNow(name)}
          access={{ verb: "create", resource: known.jobs, namespace }}
          run={() => runNow(object)}
        />
      )}
      {is(known.cronJobs) && toggle("suspend", t.actions.suspend)}
      {is(known.nodes) && toggle("unschedulable", t.actions.cordon)}
      <Action
        danger
        label={t.actions.delete}
        question={t.actions.askDelete(resource.kind, name)}
        access={{ ...access, verb: "delete" }}
        run={() => remove(resource, object).then(() => location.assign(listHref(resource)))}
      >
        <Overwritten object={object} />
        <Consequences kind={resource.kind} object={object} />
      </Action>
    </>
  );
}
