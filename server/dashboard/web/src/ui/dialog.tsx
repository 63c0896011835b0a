import type { ComponentChildren } from "preact";
import { useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import { type Access, useMay } from "../api/access";
import { Store, useStore } from "../store";
import { t } from "../text";
import { Icon } from "./icons";
import { Notice, type Parent } from "./parts";

/** A modal dialog. The browser keeps the focus in it, and closes it with Escape. */
export function Dialog({ title, close, children }: Parent & { title: string; close: () => void }) {
  const dialog = useRef<HTMLDialogElement>(null);
  const id = useId();
  useLayoutEffect(() => {
    const opener = document.activeElement as HTMLElement | null;
    dialog.current!.showModal();
    dialog.current!.querySelector("input")?.select();
    dialog.current!.querySelector("input")?.focus();
    return () => void setTimeout(() => document.activeElement === document.body && opener?.focus());
  }, []);
  return (
    <dialog ref={dialog} aria-labelledby={id} onClose={close} onClick={(e) => e.target === dialog.current && close()}>
      <div>
        <div class="card-head">
          <h2 id={id}>{title}</h2>
          <button class="plain" aria-label={t.common.close} onClick={close}>
            <Icon name="close" />
          </button>
        </div>
        {children}
      </div>
    </dialog>
  );
}

const message = new Store("");
let fading: ReturnType<typeof setTimeout>;

/** Tells the user that something has succeeded. */
export function announce(text: string) {
  message.set(text);
  clearTimeout(fading);
  fading = setTimeout(() => message.set(""), 4000);
}

export function Announcements() {
  const text = useStore(message);
  return (
    <div class="toast" role="status">
      {text && <p>{text}</p>}
    </div>
  );
}

/** Runs what the user has asked for, and keeps its error. */
export function useTask() {
  const [state, setState] = useState<{ busy?: boolean; error?: string }>({});
  async function run(task: () => Promise<unknown>) {
    setState({ busy: true });
    await task().then(
      () => setState({}),
      (error) => setState({ error: error.message }),
    );
  }
  return { ...state, run, reset: () => setState({}) };
}

interface ActionProps {
  label: string;
  access: Access;
  question: string;
  /** Further fields of the form that run gets. */
  children?: ComponentChildren;
  run: (form: FormData) => Promise<unknown>;
  danger?: boolean;
}

/** A button that asks before it acts, and is disabled without the permission. */
export function Action({ label, access, question, children, run, danger }: ActionProps) {
  const allowed = useMay(access);
  const [open, setOpen] = useState(false);
  return (
    <>
      <button
        class={danger ? "danger" : ""}
        disabled={!allowed}
        title={allowed === false ? t.errors.notAllowed : undefined}
        onClick={() => setOpen(true)}
      >
        {label}
      </button>
      {open && <Confirmation {...{ label, question, children, run, danger }} close={() => setOpen(false)} />}
    </>
  );
}

function Confirmation({ label, question, children, run, danger, close }: Omit<ActionProps, "access"> & { close: () => void }) {
  const task = useTask();
  function submit(event: SubmitEvent) {
    event.preventDefault();
    task.run(async () => {
      await run(new FormData(event.target as HTMLFormElement));
      announce(t.actions.done(label));
      close();
    });
  }
  return (
    <Dialog title={label} close={close}>
      <form class="stack" onSubmit={submit}>
        <p>{question}</p>
        {children}
        {task.error && <Notice tone="bad">{task.error}</Notice>}
        <div class="tools end">
          <button type="button" onClick={close}>
            {t.common.cancel}
          </button>
          <button class={danger ? "primary danger" : "primary"} disabled={task.busy}>
            {label}
          </button>
        </div>
      </form>
    </Dialog>
  );
}
