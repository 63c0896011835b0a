import type { Obj } from "../api/types";
import { t } from "../text";

/** Returns a warning if a manifest or a chart will overwrite changes of the object. */
export function overwriteWarning({ metadata: { annotations, ownerReferences } }: Obj): string | undefined {
  // A ReplicaSet has the annotations of its Deployment.
  if (ownerReferences?.some((o) => o.kind === "Deployment")) return undefined;
  const [file, release] = [annotations?.["skiff/manifest"], annotations?.["meta.helm.sh/release-name"]];
  return file ? t.editor.fromFile(file) : release ? t.editor.fromChart(release) : undefined;
}
