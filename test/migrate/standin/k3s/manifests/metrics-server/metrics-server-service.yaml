apiVersion: v1
kind: Service
metadata: {name: metrics-server, namespace: kube-system, labels: {kubernetes.io/name: Metrics-server, kubernetes.io/cluster-service: "true"}}
spec:
  selector: {k8s-app: metrics-server}
  ports: [{name: https, port: 443, targetPort: 10250}]
