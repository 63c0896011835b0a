{{- $labels := "{app.kubernetes.io/name: traefik, app.kubernetes.io/instance: traefik-kube-system}" }}
apiVersion: v1
kind: ServiceAccount
metadata: {name: traefik, labels: {{ $labels }} }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: traefik-kube-system, labels: {{ $labels }} }
rules:
- {apiGroups: ["", networking.k8s.io], resources: [services, secrets, ingresses], verbs: [get, list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: traefik-kube-system, labels: {{ $labels }} }
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: traefik-kube-system}
subjects: [{kind: ServiceAccount, name: traefik, namespace: kube-system}]
---
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata:
  name: traefik
  labels: {{ $labels }}
  annotations: {ingressclass.kubernetes.io/is-default-class: "true"}
spec: {controller: traefik.io/ingress-controller}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: traefik, labels: {{ $labels }} }
spec:
  selector: {matchLabels: {{ $labels }} }
  template:
    metadata: {labels: {{ $labels }} }
    spec:
      priorityClassName: {{ .Values.priorityClassName }}
      serviceAccountName: traefik
      containers:
      - name: traefik
        image: {{ .Values.image.repository }}:{{ .Values.image.tag }}
        ports: [{name: web, containerPort: 8000}, {name: websecure, containerPort: 8443}]
---
apiVersion: v1
kind: Service
metadata: {name: traefik, labels: {{ $labels }} }
spec:
  type: LoadBalancer
  ipFamilyPolicy: PreferDualStack
  selector: {{ $labels }}
  ports: [{name: web, port: 80, targetPort: web}, {name: websecure, port: 443, targetPort: websecure}]
