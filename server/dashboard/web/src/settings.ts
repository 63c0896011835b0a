import { remembered, Store } from "./store";

/** What the server has written into the document. */
export const settings: { now: number; issuers: string[] } = JSON.parse(
  document.querySelector<HTMLMetaElement>("meta[name=settings]")!.content,
);

/** The nonce without which the content security policy refuses a style element. */
export const nonce = document.querySelector<HTMLScriptElement>("script[nonce]")!.nonce!;

const offset = settings.now - Date.now();

/** Returns the server's time in milliseconds, to which all times in objects refer. */
export const now = () => Date.now() + offset;

/** The server's time, for what is shown. */
export const clock = new Store(now());
setInterval(() => clock.set(now()), 5000);

/** The chosen namespace, "" for all. */
export const namespace = remembered<string>(sessionStorage, "namespace", "");

export const theme = remembered<"system" | "light" | "dark">(localStorage, "theme", "system");
const applyTheme = () => (document.documentElement.dataset.theme = theme.value);
theme.subscribe(applyTheme);
applyTheme();
