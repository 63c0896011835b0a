// Prints the figures of BenchmarkDashboard, one per line.
import { readFileSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
import { env, launch, signInAsAdmin } from "./browser";

const memory = () => Number(readFileSync(`/proc/${env.PID}/status`, "utf8").match(/RssAnon:\s+(\d+)/)![1]) / 1024;

const browser = await launch();
const page = await browser.newPage();
// Notes when the overview is first drawn, and when it has all objects, counted from the server's answer.
await page.addInitScript(() => {
  const seen: Record<string, number> = ((window as any).seen = {});
  new MutationObserver(() => {
    const { responseEnd } = performance.getEntriesByType("navigation")[0] as PerformanceNavigationTiming;
    for (const part of [".tiles", ".notice.ok, .finding"]) {
      if (document.querySelector(part)) requestAnimationFrame(() => (seen[part] ??= performance.now() - responseEnd));
    }
  }).observe(document, { childList: true, subtree: true });
});
await setTimeout(12_000); // until the server has released the memory of its start
const before = memory();
await page.goto(`${env.SERVER}/ui/`);
await signInAsAdmin(page);
await setTimeout(8000);
console.log(memory() - before, "MiB-loading");
await setTimeout(30_000); // until the server has collected the garbage of the lists
console.log(memory() - before, "MiB-looking");

const loads: number[][] = [];
for (let i = 0; i < 3; i++) {
  await page.reload();
  await page.waitForFunction(() => Object.keys((window as any).seen).length === 2);
  loads.push(await page.evaluate(() => Object.values<number>((window as any).seen)));
}
["ms-first-view", "ms-complete"].forEach((unit, i) => console.log(loads.map((l) => l[i]).sort((a, b) => a - b)[1], unit));

await page.getByRole("link", { name: "Workloads" }).click();
const perFrame = await page.evaluate(async () => {
  const begin = performance.now();
  for (let i = 0; i < 100; i++) await new Promise((done) => (scrollBy(0, 200), requestAnimationFrame(done)));
  return (performance.now() - begin) / 100;
});
console.log(perFrame, "ms-per-frame");
await browser.close();
