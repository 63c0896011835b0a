// Keeps the overview open for test/e2e/problems_test.go, and prints a line with the names of its problems every second.
import { env, launch, signInAsAdmin } from "./browser";

const page = await (await launch()).newPage();
await page.goto(env.SERVER);
await signInAsAdmin(page);
process.stdin.on("end", () => process.exit()).resume();
for (; ; await page.waitForTimeout(1000)) {
  const names: string[] = await page.evaluate(`
    [...document.querySelectorAll(".card button")].find((b) => b.textContent === "Show more")?.click();
    [...document.querySelectorAll("[data-problem]")].map((e) => e.dataset.problem)`);
  const silent = await page.getByText("The server is not responding").first().isVisible();
  console.log(silent ? "offline" : names.join(" "));
}
