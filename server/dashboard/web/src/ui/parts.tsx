import type { ComponentChildren, ComponentType } from "preact";
import { useEffect, useErrorBoundary } from "preact/hooks";
import { useResources } from "../api/discovery";
import { codeOf } from "../api/http";
import { findKind } from "../api/resources";
import type { Reference } from "../api/types";
import type { List } from "../api/watch";
import { dateTime, duration } from "../model/format";
import type { State, Tone } from "../model/state";
import { objectHref } from "../route";
import { clock, now } from "../settings";
import { useLoaded, useStore } from "../store";
import { t } from "../text";
import { Icon } from "./icons";

export interface Parent {
  children?: ComponentChildren;
}

export function Heading({ title, above, state, children }: Parent & { title: string; above?: ComponentChildren; state?: State }) {
  useEffect(() => void (document.title = `${title} · Skiff`), [title]);
  return (
    <div class="heading">
      <div>
        {above && <p class="muted">{above}</p>}
        <div class="title">
          <h1>{title}</h1>
          {state && <Badge {...state} />}
        </div>
      </div>
      {children && <div class="tools">{children}</div>}
    </div>
  );
}

export const Card = ({ title, aside, children }: Parent & { title?: string; aside?: ComponentChildren }) => (
  <section class="card">
    {title && (
      <div class="card-head">
        <h2>{title}</h2>
        {aside}
      </div>
    )}
    {children}
  </section>
);

export const Badge = ({ tone, label }: State) => <span class={`badge ${tone}`}>{label}</span>;

export const Empty = ({ children }: Parent) => <p class="empty">{children}</p>;

export const Notice = ({ tone, children }: Parent & { tone: Tone }) => (
  <div class={`notice ${tone}`} role={tone === "bad" ? "alert" : "status"}>
    <Icon name={tone === "ok" ? "check" : "alert"} />
    <div>{children}</div>
  </div>
);

/** Shows why something cannot be read. Missing rights are no fault. */
export const Failure = ({ error }: { error?: Error }) =>
  !error ? null : codeOf(error) === 403 ? <Empty>{t.errors.forbidden}</Empty> : <Notice tone="bad">{error.message}</Notice>;

/** Stands in for a list without items. */
export const Nothing = ({ list, children }: Parent & { list: Pick<List, "loaded" | "error"> }) =>
  list.error ? <Failure error={list.error} /> : <Empty>{list.loaded ? (children ?? t.common.none) : t.common.loading}</Empty>;

export function Age({ time, ago }: { time?: string; ago?: boolean }) {
  useStore(clock);
  if (!time) return null;
  const age = duration(now() - Date.parse(time));
  return (
    <time dateTime={time} onPointerEnter={(e) => (e.currentTarget.title = dateTime(time))}>
      {ago ? t.common.ago(age) : age}
    </time>
  );
}

export function Meter({
  label,
  used,
  total,
  format,
}: {
  label: string;
  used?: number;
  total: number;
  format: (n: number) => string;
}) {
  const share = used && total ? Math.min(used / total, 1) : 0;
  return (
    <div class="meter">
      <div>
        <span>{label}</span>
        <span class="muted">{used === undefined ? format(total) : t.common.of(format(used), format(total))}</span>
      </div>
      <div class="bar">
        <div class={share > 0.9 ? "bad" : share > 0.75 ? "warn" : ""} style={{ width: `${share * 100}%` }} />
      </div>
    </div>
  );
}

export type Fact = [name: string, value: ComponentChildren];

/** Leaves out facts without a value. */
export const Facts = ({ facts }: { facts: Fact[] }) => (
  <dl class="facts">
    {facts
      .filter(([, v]) => v || v === 0)
      .map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
  </dl>
);

export const Search = ({ label, value, set }: { label: string; value: string; set: (value: string) => void }) => (
  <input
    type="search"
    aria-label={label}
    placeholder={label}
    value={value}
    autocapitalize="off"
    onInput={(e) => set(e.currentTarget.value)}
  />
);

export const Check = ({ label, value, set }: { label: string; value: boolean; set: (value: boolean) => void }) => (
  <label class="check">
    <input type="checkbox" checked={value} onChange={(e) => set(e.currentTarget.checked)} />
    {label}
  </label>
);

/** Links to an object if the server has its kind. */
export function Link({ to, tab, children, ...rest }: Parent & { to: Reference; tab?: string; class?: string }) {
  const resource = findKind(useResources().all, to.apiVersion, to.kind);
  const content = children ?? to.name;
  return resource ? (
    <a {...rest} href={objectHref(resource, to, ...(tab ? [tab] : []))}>
      {content}
    </a>
  ) : (
    <span {...rest}>{content}</span>
  );
}

/** Keeps an object of an unexpected shape from taking the whole page along. */
export function Boundary({ children }: Parent) {
  const [error] = useErrorBoundary((e) => console.error(e));
  return error ? <Notice tone="bad">{t.errors.cannotShow(error.message)}</Notice> : <>{children}</>;
}

/** Returns a component that is downloaded when it is first shown. */
export function lazy<P extends object>(load: () => Promise<ComponentType<P>>) {
  return (props: P) => {
    const { value: Loaded, error } = useLoaded("", load);
    return Loaded ? (
      <Loaded {...props} />
    ) : error ? (
      <Notice tone="bad">{t.errors.reload}</Notice>
    ) : (
      <Empty>{t.common.loading}</Empty>
    );
  };
}
