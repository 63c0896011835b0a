import type { Plan } from "../api/edit";
import { t } from "../text";
import { Dialog, type useTask } from "../ui/dialog";
import { Diff } from "../ui/diff";
import { Notice, type Parent } from "../ui/parts";

interface Props extends Parent {
  plan: Plan;
  task: ReturnType<typeof useTask>;
  close: () => void;
  apply: () => Promise<unknown>;
}

/** Shows what a plan changes, before the user applies it. */
export const Review = ({ plan, task, close, apply, children }: Props) => (
  <Dialog title={t.editor.review} close={close}>
    <div class="stack">
      {task.error && <Notice tone="bad">{task.error}</Notice>}
      {children}
      {plan.warnings.map((warning) => (
        <Notice tone="warn">{warning}</Notice>
      ))}
      {plan.changes.map(({ title, lines }) => (
        <div>
          <h3>{title}</h3>
          <Diff lines={lines} />
        </div>
      ))}
      <div class="tools end">
        <button onClick={close}>{t.editor.back}</button>
        <button class="primary" disabled={task.busy} onClick={() => task.run(apply)}>
          {t.editor.apply}
        </button>
      </div>
    </div>
  </Dialog>
);
