apiVersion: helm.cattle.io/v1
kind: HelmChart
metadata: {name: traefik-crd, namespace: kube-system}
spec:
  chart: https://%{KUBERNETES_API}%/static/charts/traefik-crd-37.1.1+up37.1.0.tgz
---
apiVersion: helm.cattle.io/v1
kind: HelmChart
metadata: {name: traefik, namespace: kube-system}
spec:
  chart: https://%{KUBERNETES_API}%/static/charts/traefik-37.1.1+up37.1.0.tgz
  valuesContent: |-
    priorityClassName: system-cluster-critical
    image:
      repository: rancher/mirrored-library-traefik
      tag: 3.5.1
