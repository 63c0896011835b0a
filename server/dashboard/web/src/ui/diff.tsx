import type { DiffLine } from "../model/diff";
import { t } from "../text";

const tags = { same: "span", gap: "span", added: "ins", removed: "del" } as const;
const signs = { same: "  ", gap: "⋯", added: "+ ", removed: "− " };

export const Diff = ({ lines }: { lines: DiffLine[] }) =>
  lines.length === 0 ? (
    <p class="muted">{t.editor.noChange}</p>
  ) : (
    <pre class="diff">
      {lines.map(({ type, text }) => {
        const Line = tags[type];
        return <Line class={type}>{signs[type] + text}</Line>;
      })}
    </pre>
  );
