import { useState } from "preact/hooks";
import { type Files, load, planCompose, recordName, remove } from "../api/compose";
import type { Plan } from "../api/edit";
import { known } from "../api/resources";
import { useList } from "../api/watch";
import { href, route } from "../route";
import { namespace } from "../settings";
import { useLoaded, useStore } from "../store";
import { t } from "../text";
import { Action, announce, useTask } from "../ui/dialog";
import { Card, Failure, Heading, Notice } from "../ui/parts";
import { Review } from "./review";

const empty = { "compose.yaml": "", ".env": "" };

/** The page for a new application or, with a namespace in the address, for the one that is there. */
export function Compose() {
  const name = useStore(route)[1] || undefined;
  const stored = useLoaded(name, async () => (await load(name!))?.files ?? empty);
  if (!name) return <Form initial={empty} />;
  return stored.value ? <Form existing={name} initial={stored.value} /> : <Failure error={stored.error} />;
}

/** The files have passwords, so no draft is stored. */
function Form({ existing, initial }: { existing?: string; initial: Files }) {
  const [name, setName] = useState(existing ?? "");
  const [files, setFiles] = useState(initial);
  const [further, setFurther] = useState("");
  const [planned, setPlanned] = useState<Plan>();
  const task = useTask();
  function review(event: SubmitEvent) {
    event.preventDefault();
    task.run(async () => {
      const plan = await planCompose(name, files);
      if (!existing && (await load(name))) plan.warnings.unshift(t.compose.replaces(name));
      setPlanned(plan);
    });
  }
  function add() {
    setFiles({ ...files, [further.replace(/^\.\//, "")]: files[further] ?? "" });
    setFurther("");
  }
  async function apply(plan: Plan) {
    await plan.apply();
    announce(t.editor.applied);
    location.assign(href("workloads"));
  }
  return (
    <>
      <Heading title={existing ?? t.compose.title}>
        {existing && (
          <Action
            danger
            label={t.compose.remove}
            question={t.compose.removeQuestion(existing)}
            access={{ verb: "delete", resource: known.secrets, namespace: existing, name: recordName }}
            run={() => remove(existing).then(() => location.assign(href("compose")))}
          />
        )}
      </Heading>
      {!existing && <Pasted />}
      <Card>
        <form class="stack compose" onSubmit={review}>
          <label>
            {t.compose.name}
            <input required readOnly={!!existing} value={name} onInput={(e) => setName(e.currentTarget.value)} />
          </label>
          {Object.entries(files).map(([file, text], i) => (
            <label key={file}>
              {file === ".env" ? t.compose.variables : file}
              <textarea
                required={i === 0}
                rows={i === 0 ? 16 : 4}
                spellcheck={false}
                value={text}
                onInput={(e) => setFiles({ ...files, [file]: e.currentTarget.value })}
              />
            </label>
          ))}
          <div class="tools">
            <input
              aria-label={t.compose.further}
              placeholder={t.compose.further}
              value={further}
              onInput={(e) => setFurther(e.currentTarget.value)}
            />
            <button type="button" disabled={!further} onClick={add}>
              {t.compose.add}
            </button>
          </div>
          {task.error && !planned && <Notice tone="bad">{task.error}</Notice>}
          <div class="tools">
            <button class="primary" disabled={task.busy}>
              {t.editor.review}
            </button>
          </div>
        </form>
      </Card>
      {planned && (
        <Review plan={planned} task={task} close={() => setPlanned(undefined)} apply={() => apply(planned)}>
          {planned.changes.length === 0 && <p>{t.editor.noChange}</p>}
        </Review>
      )}
    </>
  );
}

function Pasted() {
  const { items } = useList(known.secrets, { namespace: useStore(namespace), fieldSelector: `metadata.name=${recordName}` });
  return items.length === 0 ? null : (
    <Card title={t.compose.pasted}>
      <div class="tools">
        {items.map(({ metadata }) => (
          <a href={href("compose", metadata.namespace!)}>{metadata.namespace}</a>
        ))}
      </div>
    </Card>
  );
}
