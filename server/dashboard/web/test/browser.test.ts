import axe from "axe-core";
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { after, afterEach, describe, it } from "node:test";
import { env, kubectl, launch, signInAsAdmin } from "./browser";

const browser = await launch();
const context = await browser.newContext({ viewport: { width: 1280, height: 800 }, locale: "en-US" });
context.setDefaultTimeout(Number(env.PATIENCE ?? 60_000));
const page = await context.newPage();
const faults: string[] = [];
page.on("pageerror", (error) => faults.push(error.message));
page.on("dialog", (dialog) => (faults.push("a script of a tenant has run"), dialog.dismiss()));
// Refused requests are logged as errors too, and are expected.
page.on("console", (m) => m.type() === "error" && !/Failed to load resource/.test(m.text()) && faults.push(m.text()));

const go = (path: string) => page.goto(`${env.SERVER}/ui/#/${path}`);
const see = (text: string | RegExp) => page.getByText(text).filter({ visible: true }).first().waitFor();
const button = (name: string) => page.getByRole("button", { name, exact: true });
const press = (name: string) => button(name).last().click();
const wiki = "resources/apps/deployments/home/wiki";

const documented = ["overview", "workloads", "network", "logs", "editor", "phone"];

/** Checks what is shown with axe, and takes its picture. */
async function look(name: string) {
  if (env.PICTURES && (documented.includes(name) || env.ALL_PICTURES)) {
    await page.locator(".toast p").waitFor({ state: "detached" });
    await page.screenshot({ path: `${env.PICTURES}/${name}.png`, caret: "initial" });
  }
  if (!(await page.evaluate("'axe' in window"))) await page.evaluate(axe.source);
  const { violations }: axe.AxeResults = await page.evaluate("axe.run({ preload: false, resultTypes: ['violations'] })");
  faults.push(...violations.map((v) => `${name}: ${v.id}: ${v.nodes[0].html} ${v.nodes[0].failureSummary}`));
  if (await page.evaluate("document.documentElement.scrollWidth > innerWidth")) faults.push(`${name} is wider than the screen`);
}

async function confirm(action: string) {
  await page.getByRole("dialog").getByRole("button", { name: action, exact: true }).click();
  await page.getByRole("dialog").waitFor({ state: "detached" });
}

async function replace(from: string, to: string) {
  await page.locator(".cm-line", { hasText: from }).last().click();
  await page.keyboard.press("End");
  for (const _ of from) await page.keyboard.press("Backspace");
  await page.keyboard.insertText(to);
}

describe("the dashboard", () => {
  after(() => browser.close());
  afterEach(async (t) => {
    if ("passed" in t && !t.passed) console.log(`The page shows:\n${await page.locator("body").innerText()}`);
    assert.deepEqual(faults.splice(0), []);
  });

  it("explains bad credentials, and signs in without sending the private key", async () => {
    await page.goto(env.SERVER);
    await page.getByLabel("Or paste").fill("nonsense");
    await press("Sign in");
    await see("does not accept these credentials");
    await look("sign-in");
    const sent: string[] = [];
    page.on("request", (r) => sent.push(JSON.stringify([r.url(), r.headers(), r.postData()])));
    await signInAsAdmin(page);
    const key = readFileSync(env.ADMIN, "utf8").match(/client-key-data: (\S+)/)![1];
    const known = sent.join() + (await page.evaluate("JSON.stringify([sessionStorage, localStorage])"));
    assert(!known.includes(key) && !known.includes(atob(key).split("\n")[1]));
    assert.deepEqual(await context.cookies(), []);
  });

  it("shows workloads, requests, data and the cluster", async () => {
    await go("workloads");
    await press("Contents of wiki");
    await page
      .getByRole("button", { name: /Contents of wiki-/ })
      .first()
      .click();
    await see("Container · skiff.test/box:v1");
    await look("workloads");
    for (const [path, text] of Object.entries({
      network: "This service does not exist",
      storage: "deleted with its PVC",
      images: "skiff.test/box",
      nodes: "Ready",
      events: "Scheduled",
      resources: "Sensor",
      cluster: /days left/,
    })) {
      await go(path);
      await see(text);
      await look(path);
    }
    await see("Leader");
    await see(/Skiff v.*, Kubernetes v1/);
    await press("Download a backup");
    await Promise.all([page.waitForEvent("download"), confirm("Download a backup")]);
  });

  it("begins with applications, has their history, and finds who uses a ConfigMap", async () => {
    await go("");
    const card = page.locator(".applications .card", { has: page.getByRole("heading", { name: "wiki", exact: true }) });
    await card.getByRole("link", { name: /wiki\.home\.example/ }).waitFor();
    await card.getByRole("link", { name: "History" }).click();
    await see("Deployment home/wiki was created with");
    await look("history");
    await page.keyboard.press("Control+k");
    await page.getByLabel("A name or a kind").fill("settings");
    await page.getByRole("link", { name: /ConfigMap · home/ }).click();
    await page.getByRole("link", { name: "Deployment wiki" }).waitFor();
    await button("Restart").waitFor();
    await look("users");
  });

  it("signs one other browser in with a link", async () => {
    const link = execFileSync(env.BINARY, ["dashboard", "--kubeconfig", env.ADMIN], { encoding: "utf8" }).match(/https:\S+/)![0];
    for (const text of ["Sign out", "This link has been used"]) {
      const phone = await browser.newPage();
      await phone.goto(link);
      await phone.getByText(text).first().waitFor();
      assert.match(await phone.evaluate("fetch('/ui/skiff-ca.crt').then((r) => r.text())"), /^-----BEGIN CERTIFICATE/);
      await phone.close();
    }
  });

  it("says when another half of the cluster has superseded this one", async () => {
    const why = "this server refuses writes: run skiff rejoin server";
    await page.evaluate(`window.realFetch = fetch; window.fetch = async (...args) => {
      const r = await realFetch(...args);
      return new Response(r.body, { status: r.status, headers: [...r.headers, ["Skiff-Superseded", "${why}"]] });
    }; 0`);
    await go("nodes");
    await go("cluster");
    await see(why);
    await page.evaluate("window.fetch = realFetch; 0");
    await page.getByText(why).waitFor({ state: "detached" });
  });

  it("follows and searches the logs of all pods, as text", async () => {
    await go(`${wiki}/logs`);
    await page.getByText("<img src=x onerror=alert(1)>").nth(1).waitFor();
    await page.getByLabel("Search the logs").fill("/pages/");
    await page.getByText("<img src=x").first().waitFor({ state: "detached" });
    await page
      .locator("mark")
      .nth(Math.min(await page.locator("mark").count(), 499))
      .waitFor();
    await page.emulateMedia({ colorScheme: "dark" });
    await look("logs");
  });

  it("opens a shell, and plots the usage", async () => {
    await go(`${wiki}/shell`);
    await see(/[~/] #/);
    await page.keyboard.type("printf '\\033[38;2;9;200;9m%s\\n' sum$((40+2))\n");
    await see("sum42");
    await look("shell");
    await go(`${wiki}/usage`);
    await page.getByRole("img", { name: /Memory over time, at most [1-9]/ }).waitFor();
    await look("usage");
    await page.emulateMedia({ colorScheme: "light" });
  });

  it("scales, restarts and rolls back", async () => {
    await go("resources/apps/deployments/home/photos");
    await see("app=photos");
    await look("object");
    await press("Restart");
    await confirm("Restart");
    await page.getByRole("link", { name: "Revisions" }).click();
    await see("Revision 2");
    await press("Roll back");
    await see(/− .*restartedAt/);
    await confirm("Roll back");
    await see("Revision 3");
    await go(wiki);
    await press("Scale");
    await page.getByRole("spinbutton").fill("3");
    await confirm("Scale");
    await see("3/3 ready");
  });

  it("helps with the schema, and explains mistakes", async () => {
    await go(`${wiki}/yaml`);
    await replace("replicas: 3", "replicas: [");
    await press("Review changes");
    await see(/Line \d+ is not valid YAML/);
    await replace("replicas: [", "replicas: 2");
    await see("Number of desired pods");
    await page.evaluate("scrollTo(0, 0)");
    await look("editor");
    await press("Review changes");
    await see(/\+ +replicas: 2/);
    await confirm("Apply");
  });

  it("loses nothing if an object changes, or the session ends, during an edit", async () => {
    await go("resources/core/configmaps/home/settings/yaml");
    await replace("color: red", "color: blue");
    kubectl('patch configmap settings -p {"data":{"size":"large"}}');
    await page.evaluate(`sessionStorage.session = JSON.stringify({ ...JSON.parse(sessionStorage.session), token: "revoked" })`);
    await page.reload();
    await see("Your session has ended");
    await signInAsAdmin(page);
    await press("Review changes");
    await see("Those changes are kept");
    kubectl('patch configmap settings -p {"data":{"color":"green"}}');
    await press("Apply");
    await see("nothing was applied");
    await see("someone else also changed data.color");
    await look("conflict");
    await confirm("Apply");
    assert.equal(kubectl("get configmap settings -o jsonpath={.data}"), '{"color":"blue","size":"large"}');
  });

  it("keeps a view to which the user returns just as its watch expires", async () => {
    const settings = "resources/core/configmaps/home/settings";
    await go(settings);
    await see("large");
    // The timers of unused collections (linger in watch.ts) fire as soon as the object is rendered again.
    await page.evaluate(`{
      const [set, clear, pending] = [setTimeout, clearTimeout, new Map()];
      window.setTimeout = (f, ms) => { const id = set(f, ms); if (ms === 20000) pending.set(id, f); return id; };
      window.clearTimeout = (id) => (pending.delete(id), clear(id));
      window.expiring = () => pending.size;
      new MutationObserver(() => {
        if (window.first === null && (window.first = document.querySelector(".tabs"))) pending.forEach((f) => f());
      }).observe(document.body, { childList: true, subtree: true });
    }`);
    await go("cluster");
    await see("Leader");
    assert(await page.evaluate("window.first = null, expiring()"), "no collection is about to expire");
    await go(settings);
    kubectl('patch configmap settings -p {"data":{"size":"huge"}}');
    await see("huge");
    assert(await page.evaluate("first.isConnected"), "the view was replaced, with its focus and its input");
    await page.reload();
  });

  it("creates custom resources, and lists them live by their columns", async () => {
    await go("create");
    await page.locator(".cm-line").last().click();
    await page.keyboard.insertText(
      "{apiVersion: home.example/v1, kind: Sensor, metadata: {name: door, namespace: home}, spec: {room: hall}}",
    );
    await press("Review changes");
    await confirm("Apply");
    await page.keyboard.press("Control+k");
    await page.getByLabel("A name or a kind").fill("sensors");
    await page.keyboard.press("Enter");
    await see("hall");
    kubectl('patch sensor door --type merge -p {"spec":{"room":"<b>attic</b>"}}');
    await see("<b>attic</b>");
  });

  it("says what is wrong, also in the dark and on a phone", async () => {
    await go("");
    await see("container main keeps exiting with code 3");
    await page.getByRole("img", { name: /Memory over time, at most [1-9]/ }).waitFor();
    if (env.PICTURES) await page.waitForTimeout(30_000); // for the plots to fill
    await look("overview");
    await page.emulateMedia({ colorScheme: "dark" });
    await page.setViewportSize({ width: 390, height: 800 });
    await look("phone");
    for (const [path, text] of Object.entries({ workloads: "mqtt", network: "wiki.home.example", [wiki]: "app=wiki" })) {
      await go(path);
      await see(text);
      await look(`phone-${path.split("/").pop()}`);
    }
    await page.setViewportSize({ width: 1280, height: 800 });
  });

  it("says what a deletion does to volumes, and undeletes them", async () => {
    await go("resources/core/namespaces/-/home");
    await press("Delete");
    await see(/The volume of photos .* goes to the trash/);
    await press("Cancel");
    await go("resources/core/persistentvolumeclaims/home/photos");
    await press("Delete");
    await see(/The volume of photos .* goes to the trash/);
    await look("delete");
    await confirm("Delete");
    await go("");
    await see(/loses its volume as soon as pod photos-\S+ ends/);
    kubectl("delete pod --selector app=photos --grace-period 1 --wait=false");
    await go("storage");
    await button("Purge").waitFor();
    await look("trash");
    await press("Undelete");
    await confirm("Undelete");
    await see("The trash is empty");
    assert.equal(kubectl("get pvc photos -o jsonpath={.status.phase}"), "Bound");
  });

  it("backs up and restores a volume", async () => {
    await go("storage");
    await press("Back up");
    await confirm("Back up");
    await see(/Backups: 1 of/);
    await look("backups");
    await press("Restore");
    await page.getByRole("dialog").locator("option").waitFor({ state: "attached" });
    await confirm("Restore");
    kubectl("wait --for create events --field-selector reason=Transferred --timeout 1m");
  });

  // Its PVC stays, so it follows the cases that press the buttons of the last volume.
  it("runs a pasted Compose file, changes it and removes it", async () => {
    const image = kubectl("get deployment wiki -o jsonpath={.spec.template.spec.containers[0].image}");
    const web = `  web: {image: "${image}", command: [sleep, "999"], environment: [WORD=$WORD], volumes: ["./data:/data"]}\n`;
    const inPasted = (args: string) => kubectl(`${args} --namespace pasted`);
    await go("create");
    await page.getByRole("link", { name: "Compose application" }).click();
    await page.getByLabel("Name, which").fill("pasted");
    await page.getByLabel("compose.yaml").fill(`services:\n${web}  old: {image: "${image}", command: [sleep, "999"]}`);
    await press("Review changes");
    await see(/WORD.*not set/);
    await page.getByLabel("Variables").fill("WORD=één");
    await look("compose");
    await press("Review changes");
    await see("Deployment old");
    await confirm("Apply");
    inPasted("rollout status deployment/web --timeout 1m");
    await go("compose");
    await page.getByRole("link", { name: "pasted", exact: true }).click();
    await button("Remove").waitFor();
    assert.equal(await page.getByLabel("Variables").inputValue(), "WORD=één");
    await page.getByLabel("compose.yaml").fill(`services:\n${web}`);
    await press("Review changes");
    await confirm("Apply");
    assert.equal(inPasted("get deployments -o name"), "deployment.apps/web");
    await go("compose/pasted");
    await press("Remove");
    await confirm("Remove");
    assert.match(inPasted("get deployments,services,secrets,pvc -o name"), /^persistentvolumeclaim\S+$/);
    inPasted("delete pods --all --now");
  });

  it("shows charts and manifests that fail", async () => {
    await go("");
    const chart = "{apiVersion: helm.cattle.io/v1, kind: HelmChart, metadata: {name: shop}, spec: {chartContent: AAAA}}";
    writeFileSync(`${env.DATA}/manifests/shop.yaml`, `---\n${chart}`);
    writeFileSync(`${env.DATA}/manifests/typo.yaml`, "apiVersion: v1");
    await see("the manifest typo.yaml cannot be applied");
    await see("not a valid chart");
    rmSync(`${env.DATA}/manifests/typo.yaml`);
    await page.getByText("typo.yaml cannot").waitFor({ state: "detached" });
    await page.locator(".finding").getByRole("link", { name: "shop" }).click();
    await page.getByRole("heading", { name: "shop" }).waitFor();
    await page.getByRole("link", { name: "YAML" }).click();
    await see("This object comes from the manifest shop.yaml.");
    await press("Sign out");
  });

  it("gives a token its rights and no more, and keeps it from tenants' pages", async () => {
    await go(wiki);
    await page.getByLabel("Stay signed in").check();
    await page.getByLabel("Or paste").fill(kubectl("create token guest"));
    await press("Sign in");
    await page.locator('button[title*="not allowed"]:disabled', { hasText: "Scale" }).waitFor();
    await page.locator(".tabs").getByRole("link", { name: "Logs" }).waitFor();
    assert.equal(await page.getByRole("link", { name: "Shell" }).count(), 0);
    await go("workloads");
    await see("photos");
    const bait = await context.newPage();
    const response = await bait.goto(`${env.SERVER}/api/v1/namespaces/home/services/wiki:80/proxy/`);
    assert.match(await response!.text(), /localStorage/);
    assert.deepEqual([await bait.title(), await bait.evaluate("origin")], ["", "null"]);
    await bait.close();
    await press("Sign out");
    assert.equal(await page.evaluate("localStorage.session"), undefined);
  });

  it("signs in with OpenID Connect, but not by somebody else's link", async () => {
    await page.goto(`${env.SERVER}/ui/?code=c&state=planted`);
    await see("was not started in this tab");
    await page.getByRole("button", { name: /Sign in with/ }).click();
    await see("id:ann");
    await see("You are not allowed to see this");
  });
});
