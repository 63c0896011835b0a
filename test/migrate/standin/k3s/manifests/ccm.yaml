apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: k3s-cloud-controller-manager}
rules:
- {apiGroups: ["", apps], resources: [nodes, nodes/status, services, services/status, daemonsets], verbs: ["*"]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: k3s-cloud-controller-manager}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: k3s-cloud-controller-manager}
subjects: [{kind: User, name: k3s-cloud-controller-manager}]
