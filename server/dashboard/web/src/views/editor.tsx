import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { useMay } from "../api/access";
import { type Plan, planCreate, planEdit } from "../api/edit";
import { codeOf } from "../api/http";
import { apiVersionOf, objectPath } from "../api/resources";
import type { Obj, Resource } from "../api/types";
import { shorten } from "../model/format";
import { editable, equal } from "../model/merge";
import { toYAML } from "../model/yaml";
import { href, objectHref } from "../route";
import { namespace } from "../settings";
import { t } from "../text";
import { createEditor, describe } from "../ui/code";
import { announce, useTask } from "../ui/dialog";
import { Card, Heading, Notice } from "../ui/parts";
import { Review } from "./review";
import { Overwritten } from "./source";

export function Create() {
  const example = `# ${t.editor.example}\n`;
  return (
    <>
      <Heading title={t.editor.create}>
        <a class="button" href={href("compose")}>
          {t.compose.title}
        </a>
      </Heading>
      <Editor
        id="create"
        initial={example}
        plan={(text) => planCreate(text, namespace.value || "default")}
        done={href("workloads")}
      />
    </>
  );
}

export function Edit({ resource, object }: { resource: Resource; object: Obj }) {
  const { name, namespace } = object.metadata;
  const allowed = useMay({ verb: "patch", resource, namespace, name });
  const base = { ...object, apiVersion: apiVersionOf(resource), kind: resource.kind };
  if (allowed === undefined) return null;
  return (
    <Editor
      id={objectPath(resource, object)}
      base={base}
      initial={toYAML(editable(base)) + (object.status ? toYAML({ status: object.status }) : "")}
      readOnly={!allowed}
      plan={(text, base) => planEdit(resource, base!, text)}
      done={objectHref(resource, object.metadata)}
    />
  );
}

interface Props {
  id: string;
  /** The object that initial shows, if any. */
  base?: Obj;
  initial: string;
  readOnly?: boolean;
  plan: (text: string, base?: Obj) => Promise<Plan>;
  /** Where to go afterwards. */
  done: string;
}

/** The draft is stored in the tab, so that it survives a reload and the end of a session. */
function Editor({ id, base, initial, readOnly = false, plan, done }: Props) {
  const key = `draft ${id}`;
  const [round, setRound] = useState(0);
  const draft = useMemo<{ text: string; base?: Obj }>(
    () => JSON.parse(sessionStorage.getItem(key) ?? "null") ?? { text: initial, base },
    [round],
  );
  const [edited, setEdited] = useState(sessionStorage.getItem(key) !== null);
  const [help, setHelp] = useState<Awaited<ReturnType<typeof describe>>>();
  const [planned, setPlanned] = useState<Plan>();
  const task = useTask();
  const pane = useRef<HTMLDivElement>(null);
  useEffect(() => {
    const view = createEditor(pane.current!, draft.text, t.tabs.yaml, readOnly, (state, changed) => {
      describe(state, state.selection.main.head).then(setHelp);
      if (!changed) return;
      draft.text = state.doc.toString();
      setEdited(true);
      task.reset();
      sessionStorage.setItem(key, JSON.stringify(draft));
    });
    return () => view.destroy();
  }, [draft]);
  function discard() {
    sessionStorage.removeItem(key);
    setEdited(false);
    task.reset();
    setRound(round + 1);
  }
  const replan = () => plan(draft.text, draft.base);
  async function apply(reviewed: Plan) {
    // A status changes all the time. That needs no second look, but any other difference does.
    for (let next = reviewed, attempt = 1; ; attempt++) {
      try {
        await next.apply();
        break;
      } catch (error) {
        if (codeOf(error) !== 409 || attempt === 5) throw error;
      }
      setPlanned((next = await replan()));
      if (!equal([next.changes, next.conflicts], [reviewed.changes, reviewed.conflicts])) throw new Error(t.editor.changedAgain);
    }
    sessionStorage.removeItem(key);
    announce(t.editor.applied);
    location.assign(done);
  }
  return (
    <>
      <div class="tools">
        <button class="primary" disabled={!edited || task.busy} onClick={() => task.run(async () => setPlanned(await replan()))}>
          {t.editor.review}
        </button>
        <button disabled={!edited} onClick={discard}>
          {t.editor.discard}
        </button>
        <span class="muted">{readOnly ? t.editor.readOnly : edited && t.editor.draft}</span>
      </div>
      {base && !readOnly && !planned && <Overwritten object={base} />}
      {task.error && !planned && <Notice tone="bad">{task.error}</Notice>}
      <div class="editor">
        <div class="card code" ref={pane} />
        <Card title={help?.field ? help.path.join(".") || t.editor.help : t.editor.help}>
          {help?.field && (
            <p class="muted">
              {[
                help.field.type,
                help.parent?.required?.includes(help.key ?? "") && t.editor.required,
                help.field.enum?.join(" | "),
              ]
                .filter(Boolean)
                .join(" · ")}
            </p>
          )}
          <p class="help">{shorten(help?.field?.description ?? t.editor.hint, 900)}</p>
        </Card>
      </div>
      {planned && (
        <Review plan={planned} task={task} close={() => setPlanned(undefined)} apply={() => apply(planned)}>
          {base && <Overwritten object={base} />}
          {planned.merged && (
            <Notice tone="warn">
              {planned.conflicts?.length ? t.editor.conflict(planned.conflicts.join(", ")) : t.editor.merged}
            </Notice>
          )}
        </Review>
      )}
    </>
  );
}
