import type { Obj } from "../api/types";
import { overwriteWarning } from "../model/source";
import { Notice } from "../ui/parts";

/** Warns before a change that a manifest or a chart will undo. */
export function Overwritten({ object }: { object: Obj }) {
  const warning = overwriteWarning(object);
  return warning ? <Notice tone="warn">{warning}</Notice> : null;
}
