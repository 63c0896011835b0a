import { FitAddon } from "@xterm/addon-fit";
import { Terminal } from "@xterm/xterm";
import { useEffect, useRef, useState } from "preact/hooks";
import { base64url } from "../api/http";
import { known, objectPath } from "../api/resources";
import { currentToken } from "../api/session";
import type { Obj } from "../api/types";
import { containersOf } from "../model/state";
import { nonce } from "../settings";
import { t } from "../text";
import { Check, Empty, Notice } from "../ui/parts";

/** The streams of v5.channel.k8s.io. Each message begins with the number of one. */
const [stdin, status, resize] = [0, 3, 4];
const command = ["sh", "-c", "export TERM=xterm-256color; command -v bash >/dev/null && exec bash; exec sh"];
/** The keys that phones lack. */
const keys = { Esc: "\x1b", Tab: "\t", "Ctrl+C": "\x03", "Ctrl+D": "\x04", "↑": "\x1b[A", "↓": "\x1b[B" };

// The content security policy refuses style attributes, and style elements without the nonce. The terminal makes both,
// and has no option for that.
const createElement = document.createElement.bind(document);
document.createElement = (tag: string) => {
  const element = createElement(tag);
  if (tag === "style") element.nonce = nonce;
  if (tag === "span") element.setAttribute = setAttribute;
  return element;
};

function setAttribute(this: HTMLElement, name: string, value: string) {
  if (name === "style") this.style.cssText = value;
  else Element.prototype.setAttribute.call(this, name, value);
}

/** Connects a terminal to a shell until signal is aborted. */
async function connect(terminal: Terminal, pod: Obj, container: string, signal: AbortSignal, ended: (why: string) => void) {
  const query = new URLSearchParams([
    ...Object.entries({ container, stdin: "1", stdout: "1", tty: "1" }),
    ...command.map((c) => ["command", c]),
  ]);
  const protocols = ["v5.channel.k8s.io", `base64url.bearer.authorization.k8s.io.${base64url(await currentToken())}`];
  if (signal.aborted) return;
  const socket = new WebSocket(`wss://${location.host}${objectPath(known.pods, pod, "exec")}?${query}`, protocols);
  socket.binaryType = "arraybuffer";
  signal.onabort = () => socket.close();
  const send = (stream: number, text: string) =>
    socket.readyState === socket.OPEN && socket.send(new TextEncoder().encode(String.fromCharCode(stream) + text));
  const sendSize = () => send(resize, JSON.stringify({ Width: terminal.cols, Height: terminal.rows }));
  terminal.onData((text) => send(stdin, text));
  terminal.onResize(sendSize);
  let why = t.shell.lost;
  socket.onopen = sendSize;
  socket.onclose = () => signal.aborted || ended(why);
  socket.onmessage = ({ data }) => {
    const bytes = new Uint8Array(data);
    if (bytes[0] !== status) terminal.write(bytes.subarray(1));
    else if (bytes.length > 1)
      why = /not found|no such file/.test(new TextDecoder().decode(bytes)) ? t.shell.noShell : t.shell.ended;
  };
}

export function Shell({ pods }: { pods: Obj[] }) {
  const targets = pods.slice(0, 100).flatMap((pod) =>
    containersOf(pod)
      .filter((c) => c.status?.state?.running)
      .map((c) => ({ pod, container: c.spec.name, id: `${pod.metadata.name}/${c.spec.name}` })),
  );
  // The shell stays in its container when others come and go.
  const [target, setTarget] = useState<(typeof targets)[0] | undefined>(targets[0]);
  useEffect(() => setTarget(target ?? targets[0]), [targets.length]);
  const [ended, setEnded] = useState("");
  const [spoken, setSpoken] = useState(false);
  const pane = useRef<HTMLDivElement>(null);
  const current = useRef<Terminal | undefined>(undefined);
  useEffect(() => {
    if (!target) return;
    const fontFamily = getComputedStyle(pane.current!).fontFamily;
    const terminal = new Terminal({
      fontFamily,
      fontSize: 13,
      theme: { background: "#0d1522" },
      minimumContrastRatio: 4.5,
      screenReaderMode: spoken,
    });
    const [fit, stop] = [new FitAddon(), new AbortController()];
    const observer = new ResizeObserver(() => fit.fit());
    current.current = terminal;
    terminal.loadAddon(fit);
    terminal.open(pane.current!);
    terminal.attachCustomKeyEventHandler((e) => !(e.key === "Tab" && e.shiftKey)); // the way out
    terminal.focus();
    observer.observe(pane.current!);
    setEnded("");
    connect(terminal, target.pod, target.container, stop.signal, setEnded).catch((error) => setEnded(error.message));
    return () => (stop.abort(), observer.disconnect(), terminal.dispose());
  }, [target]);
  useEffect(() => void (current.current && (current.current.options.screenReaderMode = spoken)), [spoken]);
  if (!target) return <Empty>{t.shell.nothingRuns}</Empty>;
  const choose = (id: string) => setTarget(targets.find((c) => c.id === id) ?? targets[0]);
  return (
    <>
      <div class="tools">
        <select aria-label={t.common.container} value={target.id} onChange={(e) => choose(e.currentTarget.value)}>
          {targets.map((c) => (
            <option value={c.id}>{c.id}</option>
          ))}
        </select>
        <Check label={t.shell.spoken} value={spoken} set={setSpoken} />
        <span class="muted wide">{t.shell.leave}</span>
      </div>
      {ended && (
        <Notice tone="warn">
          {ended} <button onClick={() => choose(target.id)}>{t.shell.again}</button>
        </Notice>
      )}
      <div class="console shell">
        <div ref={pane} />
      </div>
      <div class="tools narrow">
        {Object.entries(keys).map(([label, code]) => (
          <button onClick={() => (current.current?.input(code), current.current?.focus())}>{label}</button>
        ))}
      </div>
    </>
  );
}
