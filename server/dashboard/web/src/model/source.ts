import type { Obj } from "../api/types";
import { t } from "../text";

/** The annotation of the objects of a pasted Compose file. */
export const pastedMark = "skiff/pasted-compose";

/** Returns a warning if a manifest or a chart will overwrite changes of the object. */
export function overwriteWarning({ metadata: { annotations, ownerReferences } }: Obj): string | undefined {
  // A ReplicaSet has the annotations of its Deployment.
  if (ownerReferences?.some((o) => o.kind === "Deployment")) return undefined;
  if (annotations?.[pastedMark]) return t.compose.fromPaste;
  const [file, release] = [annotations?.["skiff/manifest"], annotations?.["meta.helm.sh/release-name"]];
  return file ? t.editor.fromFile(file) : release ? t.editor.fromChart(release) : undefined;
}
