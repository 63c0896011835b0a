#!/bin/sh
# Adds what cannot be applied as a manifest: a status, an owner, releases of Helm, files for k3s, and tokens.
set -e
export KUBECONFIG=/root/k3s.yaml
server=/var/lib/rancher/k3s/server helm=/usr/libexec/k3s/helm

kubectl wait --for=condition=Established crd/backups.home.example
uid=$(kubectl get -n shop statefulset/db -o 'jsonpath={.metadata.uid}')
kubectl create -n shop -f - <<END
apiVersion: home.example/v1
kind: Backup
metadata:
  name: nightly
  finalizers: [home.example/keep]
  ownerReferences: [{apiVersion: apps/v1, kind: StatefulSet, name: db, uid: $uid}]
spec: {keep: 7}
END
kubectl patch -n shop backup/nightly --subresource=status --type=merge -p '{"status": {"snapshots": ["monday", "tuesday"]}}'

mkdir -p /root/notes/templates
cd /root
printf 'apiVersion: v2\nname: notes\nversion: 1.0.0\n' >notes/Chart.yaml
printf 'apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: {{ .Release.Name }}\ndata:\n  text: {{ .Values.text }}\n' >notes/templates/text.yaml
$helm install -n wiki by-hand ./notes --set text=first
$helm upgrade -n wiki by-hand ./notes --set text=second
$helm package notes --destination $server/static/charts
cat >$server/manifests/notes.yaml <<END
apiVersion: helm.cattle.io/v1
kind: HelmChart
metadata: {name: notes, namespace: kube-system}
spec:
  chart: https://%{KUBERNETES_API}%/static/charts/notes-1.0.0.tgz
  targetNamespace: wiki
  valuesContent: "text: from a file"
---
apiVersion: v1
kind: ConfigMap
metadata: {name: motd, namespace: wiki}
data: {text: hello}
END

kubectl wait -n kube-system --timeout=5m --for=create job/helm-install-notes
kubectl wait -n kube-system --timeout=5m --for=condition=Complete job/helm-install-notes
kubectl wait -n shop --timeout=5m --for=condition=Complete job/schema
kubectl rollout status -n shop statefulset/db
kubectl create token -n shop ci --duration=24h >token.requested
kubectl get -n shop secret/ci -o 'jsonpath={.data.token}' | base64 -d >token.legacy
