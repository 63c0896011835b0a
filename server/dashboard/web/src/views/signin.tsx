import { useState } from "preact/hooks";
import { startSignIn } from "../api/oidc";
import { signIn, signInNotice } from "../api/session";
import { now, settings } from "../settings";
import { useStore } from "../store";
import { t } from "../text";
import { useTask } from "../ui/dialog";
import { Logo } from "../ui/icons";
import { Check, Heading, Notice } from "../ui/parts";

const hour = 3600_000;

export function SignIn() {
  const notice = useStore(signInNotice);
  const [keep, setKeep] = useState(false);
  const [text, setText] = useState("");
  const task = useTask();
  async function withKubeconfig(text: string) {
    const { credentialsOf } = await import("../api/kubeconfig");
    await signIn(await credentialsOf(text, now() + (keep ? 7 * 24 : 12) * hour), keep);
  }
  function choose(input: HTMLInputElement) {
    const file = input.files?.[0];
    if (file) task.run(async () => withKubeconfig(await file.slice(0, 1 << 20).text())).then(() => (input.value = ""));
  }
  function submit(event: Event) {
    event.preventDefault();
    // Anything with a space may contain a private key, and is never sent.
    task.run(() =>
      /\s/.test(text.trim()) || text.includes("client-key") ? withKubeconfig(text) : signIn({ token: text.trim() }, keep),
    );
  }
  return (
    <main class="signin">
      <form class="card stack" onSubmit={submit}>
        <Logo />
        <Heading title={t.signIn.title} />
        {task.error ? <Notice tone="bad">{task.error}</Notice> : notice && <Notice tone="warn">{notice}</Notice>}
        <Check label={t.signIn.keep} value={keep} set={setKeep} />
        {settings.issuers.map((issuer) => (
          <button type="button" class="primary" onClick={() => task.run(() => startSignIn(issuer, keep))}>
            {t.signIn.withIssuer(new URL(issuer).host)}
          </button>
        ))}
        <label class={settings.issuers.length ? "button" : "button primary"}>
          {t.signIn.chooseFile}
          <input class="unseen" type="file" onChange={(e) => choose(e.currentTarget)} />
        </label>
        <p class="muted">{t.signIn.where}</p>
        <label class="field">
          {t.signIn.paste}
          <textarea
            rows={3}
            required
            autocomplete="off"
            autocapitalize="off"
            spellcheck={false}
            value={text}
            onInput={(e) => setText(e.currentTarget.value)}
          />
        </label>
        <button disabled={task.busy}>{t.signIn.submit}</button>
        <a href="/ui/skiff-ca.crt">{t.cluster.downloadCA}</a>
      </form>
    </main>
  );
}
