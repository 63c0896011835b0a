// All texts of the page. For another language, translate a copy of en.ts, and add it to languages.
import { en } from "./en";

const languages = new Map<string, typeof en>([["en", en]]);

/** The first of the browser's languages that the page has, with its region for numbers and dates. */
export const language =
  globalThis.navigator?.languages?.find((l) => /^\w+(-\w+)*$/.test(l) && languages.has(l.split("-")[0])) ?? "en";

export const t = languages.get(language.split("-")[0])!;
