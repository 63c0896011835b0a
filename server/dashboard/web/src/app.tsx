import type { ComponentType } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { useMay } from "./api/access";
import { useHealth, useHealthUpdates } from "./api/health";
import { codeOf, superseded } from "./api/http";
import { known } from "./api/resources";
import { session, signOut } from "./api/session";
import { useList } from "./api/watch";
import { href, route } from "./route";
import { namespace, theme } from "./settings";
import { useStore } from "./store";
import { t } from "./text";
import { Announcements, Dialog } from "./ui/dialog";
import { Icon, Logo } from "./ui/icons";
import { Boundary, Heading, lazy, Notice } from "./ui/parts";
import { Cluster } from "./views/cluster";
import { Events } from "./views/events";
import { Finder } from "./views/finder";
import { Network, Storage } from "./views/flows";
import { History } from "./views/history";
import { Images } from "./views/images";
import { AllLogs } from "./views/logs";
import { Nodes } from "./views/nodes";
import { Overview } from "./views/overview";
import { Resources } from "./views/resources";
import { SignIn } from "./views/signin";
import { Workloads } from "./views/workloads";

const sections = {
  overview: Overview,
  workloads: Workloads,
  network: Network,
  logs: AllLogs,
  storage: Storage,
  history: History,
  events: Events,
  nodes: Nodes,
  images: Images,
  cluster: Cluster,
  resources: Resources,
};
type Section = keyof typeof sections;
const sectionNames = Object.keys(sections) as Section[];

const Create = lazy(async () => (await import("./views/editor")).Create);
const Compose = lazy(async () => (await import("./views/compose")).Compose);
const views = new Map<string, ComponentType>([
  ...Object.entries(sections),
  ["", Overview],
  ["create", Create],
  ["compose", Compose],
]);

export function App() {
  const user = useStore(session)?.user;
  return user ? <Frame key={user} /> : <SignIn />;
}

function Frame() {
  const parts = useStore(route);
  const View = views.get(parts[0]);
  const [dialog, setDialog] = useState<"" | "menu" | "finder">("");
  const stopped = useStore(superseded);
  useHealthUpdates();
  const health = useHealth();
  const main = useRef<HTMLElement>(null);
  const close = () => setDialog("");
  // The tabs of an object are one page.
  const page = parts.slice(0, 5).join("/");
  useLayoutEffect(() => {
    close();
    scrollTo(0, 0);
    main.current!.focus({ preventScroll: true });
  }, [page]);
  useEffect(() => {
    function onKey(e: KeyboardEvent) {
      if (e.key !== "k" || !(e.ctrlKey || e.metaKey) || e.defaultPrevented) return;
      e.preventDefault();
      setDialog("finder");
    }
    addEventListener("keydown", onKey);
    return () => removeEventListener("keydown", onKey);
  }, []);
  return (
    <div class="frame">
      <nav class="side" aria-label={t.frame.sections}>
        <button class="skip" onClick={() => main.current!.focus()}>
          {t.frame.skip}
        </button>
        <a class="brand" href="#/">
          <Logo />
          Skiff
        </a>
        <Links names={sectionNames} />
        <Account />
      </nav>
      <header class="top">
        <Logo />
        <Namespaces />
        <button class="find" aria-label={t.frame.find} onClick={() => setDialog("finder")}>
          <Icon name="search" />
          <span>{t.frame.find}</span>
        </button>
        <a class="button" href="#/create" aria-label={t.editor.create}>
          <Icon name="plus" />
          <span>{t.editor.create}</span>
        </a>
      </header>
      <main class={health.unknown ? "unknown" : undefined} ref={main} tabIndex={-1}>
        {health.unknown && !stopped && (
          <Notice tone="bad">
            {health.offline
              ? t.frame.offline
              : t.frame.unknown(health.error?.message ?? health.report?.problems[0]?.problem ?? "")}
          </Notice>
        )}
        {stopped && <Notice tone="bad">{t.frame.superseded(stopped)}</Notice>}
        <Boundary key={page}>{View ? <View /> : <Heading title={t.frame.noSuchPage} />}</Boundary>
        <Announcements />
      </main>
      <nav class="bottom" aria-label={t.frame.sections}>
        <Links names={sectionNames.slice(0, 4)} />
        <button onClick={() => setDialog("menu")}>
          <Icon name="more" />
          {t.frame.more}
        </button>
      </nav>
      {dialog === "finder" && <Finder close={close} />}
      {dialog === "menu" && (
        <Dialog title={t.frame.more} close={close}>
          <div class="menu">
            <Links names={sectionNames.slice(4)} />
            <Account />
          </div>
        </Dialog>
      )}
    </div>
  );
}

/** The sections that objects of these resources belong to. */
const homes = new Map(
  Object.entries({
    workloads: ["pods", "deployments", "statefulsets", "daemonsets", "jobs", "cronjobs"],
    network: ["services", "ingresses", "httproutes"],
    storage: ["persistentvolumeclaims", "persistentvolumes"],
    nodes: ["nodes"],
  }).flatMap(([section, plurals]) => plurals.map((plural) => [plural, section])),
);

function Links({ names }: { names: Section[] }) {
  const [section, , plural, , object] = useStore(route);
  const current = (object && homes.get(plural)) || section || "overview";
  return (
    <>
      {names.map((name) => (
        <a href={href(name)} aria-current={name === current ? "page" : undefined}>
          <Icon name={name} />
          {t.sections[name]}
        </a>
      ))}
    </>
  );
}

function Account() {
  return (
    <div class="account">
      <p title={session.value?.user}>{session.value?.user}</p>
      <select
        aria-label={t.frame.theme}
        value={useStore(theme)}
        onChange={(e) => theme.set(e.currentTarget.value as typeof theme.value)}
      >
        {Object.entries(t.frame.themes).map(([value, label]) => (
          <option value={value}>{label}</option>
        ))}
      </select>
      <button onClick={signOut}>{t.frame.signOut}</button>
    </div>
  );
}

/** Chooses the namespace. Users who may not list namespaces type theirs. */
function Namespaces() {
  const chosen = useStore(namespace);
  const list = useList(known.namespaces);
  const everywhere = useMay({ verb: "list", resource: known.pods });
  useEffect(() => {
    if (everywhere === false && !chosen) namespace.set(session.value?.namespace ?? "default");
  }, [everywhere, chosen]);
  if (codeOf(list.error) === 403) {
    const choose = (input: HTMLInputElement) => input.reportValidity() && namespace.set(input.value);
    return (
      <input
        aria-label={t.common.namespace}
        placeholder={t.frame.allNamespaces}
        pattern="[a-z0-9\-]*"
        autocapitalize="off"
        key={chosen}
        defaultValue={chosen}
        onChange={(e) => choose(e.currentTarget)}
      />
    );
  }
  const names = new Set([...list.items.map((n) => n.metadata.name), ...(chosen ? [chosen] : [])]);
  return (
    <select aria-label={t.common.namespace} value={chosen} onChange={(e) => namespace.set(e.currentTarget.value)}>
      <option value="" disabled={everywhere === false}>
        {t.frame.allNamespaces}
      </option>
      {[...names].map((name) => (
        <option key={name} value={name}>
          {name}
        </option>
      ))}
    </select>
  );
}
