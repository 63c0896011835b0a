// The browser and the cluster that test/e2e/dashboard_test.go provides.
import { execFileSync } from "node:child_process";
import { chromium, type Page } from "playwright-core";

export const env = process.env as Record<string, string>;

export const launch = () =>
  chromium.launch({ executablePath: env.CHROMIUM, args: ["--disable-gpu", "--ignore-certificate-errors"] });

export const kubectl = (args: string, input?: string) =>
  execFileSync(env.BINARY, ["kubectl", "--kubeconfig", env.ADMIN, "-n", "home", ...args.split(" ")], {
    input,
    encoding: "utf8",
  }).trim();

export async function signInAsAdmin(page: Page) {
  await page.locator("input[type=file]").setInputFiles(env.ADMIN);
  await page.locator(".frame").waitFor();
}
