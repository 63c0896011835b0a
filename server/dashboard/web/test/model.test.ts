import assert from "node:assert/strict";
import { test } from "node:test";
import { known, pathOf } from "../src/api/resources";
import { diff } from "../src/model/diff";
import { printable, quantity } from "../src/model/format";
import { merge, mergePatch } from "../src/model/merge";
import { uses } from "../src/model/uses";
import { placeOf } from "../src/model/schema";
import { overwriteWarning } from "../src/model/source";
import { stateOf } from "../src/model/state";
import { fatesOf } from "../src/model/volumes";
import { fromYAML, toYAML } from "../src/model/yaml";

test("a name cannot lead to another path", () => {
  for (const name of ["..", ".", "", "web/proxy/steal"]) assert.throws(() => pathOf(known.pods, "a", name));
  assert.equal(pathOf(known.pods, "a", "b?c"), "/api/v1/namespaces/a/pods/b%3Fc");
});

test("what a deletion does to volumes", () => {
  const local = { "pv.kubernetes.io/provisioned-by": "skiff.io/local" };
  const volume = (name: string, annotations: Record<string, string>, persistentVolumeReclaimPolicy = "Delete") => ({
    metadata: { name, annotations },
    spec: { persistentVolumeReclaimPolicy },
  });
  const volumes = [
    volume("trash", local),
    volume("retained", local, "Retain"),
    volume("erased", { ...local, "skiff/trash": "false" }),
    volume("provisioner", {}),
  ];
  const claim = (volumeName: string, more = {}) => ({ metadata: { name: volumeName, ...more }, spec: { volumeName } });
  const fates = (kind: string, claims: any[]) =>
    fatesOf(kind, { metadata: { name: "shop", uid: "1" } }, claims, volumes, []).map(([, fate]) => fate);
  const all = ["trash", "retained", "erased", "provisioner", "unknown"];
  assert.deepEqual(
    fates(
      "Namespace",
      all.map((name) => claim(name)),
    ),
    all,
  );
  assert.deepEqual(fates("StatefulSet", [claim("trash", { ownerReferences: [{ uid: "1" }] }), claim("erased")]), ["trash"]);
  const release = { "meta.helm.sh/release-name": "shop" };
  const ofChart = [
    claim("erased", { annotations: release }),
    claim("trash", { annotations: { ...release, "skiff/prune": "true" } }),
  ];
  assert.deepEqual(fates("HelmChart", [...ofChart, claim("retained")]), ["stays", "trash"]);
});

test("quantities and hostile text", () => {
  assert.deepEqual(["250m", "2Ki", "1e3", "1E", undefined].map(quantity), [0.25, 2048, 1000, 1e18, 0]);
  assert.equal(printable("\x1b[31mred\x1b[0m\r\u202e\tx"), "red\tx");
});

test("edits of different containers are merged, and those of one field reported", () => {
  const pod = (a: number, b: number) => ({
    containers: [
      { name: "a", image: a },
      { name: "b", image: b },
    ],
  });
  const conflicts: string[] = [];
  assert.deepEqual(merge(pod(1, 1), pod(2, 1), pod(1, 3), conflicts), pod(2, 3));
  assert.deepEqual(merge(pod(1, 1), pod(2, 1), pod(3, 1), conflicts), pod(2, 1));
  assert.deepEqual(conflicts, ["containers[a].image"]);
  assert.deepEqual(mergePatch({ a: 1, b: { c: 1, d: 1 } }, { b: { c: 2, d: 1 } }), { a: null, b: { c: 2 } });
});

test("differences", () => {
  assert.deepEqual(
    diff("a\nb\nc\n", "a\nc\nd\n").map((l) => l.type),
    ["same", "removed", "same", "added"],
  );
});

test("YAML means the same as to kubectl", () => {
  assert.equal(fromYAML("{apiVersion: v1, kind: A, metadata: {name: a}, mode: 0644}")[0].mode, 420);
  assert.equal(toYAML({ a: "yes", b: "0644" }), 'a: "yes"\nb: "0644"\n');
  assert.deepEqual(placeOf(["spec:", "  containers:", "  - name: a", "    image: b"]), {
    parents: ["spec", "containers"],
    key: "image",
  });
});

test("a Deployment whose old pods are ready is not fine yet", () => {
  const tone = (status: object) => stateOf("Deployment", { metadata: { name: "a" }, spec: { replicas: 1 }, status })!.tone;
  assert.equal(tone({ replicas: 2, readyReplicas: 1, updatedReplicas: 1 }), "warn");
  assert.equal(tone({ replicas: 1, readyReplicas: 1, updatedReplicas: 1 }), "ok");
});

test("objects that a manifest or a chart overwrites", () => {
  const warning = (annotations: Record<string, string>) => overwriteWarning({ metadata: { name: "a", annotations } });
  assert.match(warning({ "skiff/manifest": "apps/shop.yaml" })!, /manifest apps.shop.yaml/);
  assert.match(warning({ "meta.helm.sh/release-name": "shop" })!, /Helm release shop/);
  assert.equal(warning({ "skiff/created-from-manifest": "true" }), undefined);
});

test("who uses a ConfigMap or a Secret", () => {
  const spec = {
    containers: [{ env: [{ valueFrom: { secretKeyRef: { name: "a" } } }], envFrom: [{ configMapRef: { name: "b" } }] }],
    volumes: [{ name: "e", secret: { secretName: "c" } }, { projected: { sources: [{ configMap: { name: "d" } }] } }],
  };
  const used = (kind: string) => [..."abcde"].filter((name) => uses(spec, kind, name)).join("");
  assert.deepEqual([used("Secret"), used("ConfigMap")], ["ac", "bd"]);
});
