apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
rules:
# Who gets into a pod, or through the API to a pod, a service or a node.
- level: Metadata
  resources:
  - group: ""
    resources: [pods/exec, pods/attach, pods/portforward]
- level: Metadata
  omitStages: [RequestReceived, ResponseStarted]
  resources:
  - group: ""
    resources: [pods/proxy, services/proxy, nodes/proxy]
# The routine of every cluster, and requests that only ask a question.
- level: None
  resources:
  - group: ""
    resources: [events]
  - group: events.k8s.io
  - group: coordination.k8s.io
  - group: authentication.k8s.io
  - group: authorization.k8s.io
# What nodes do all day: read what belongs to their pods, and report their status.
- level: None
  userGroups: [system:nodes]
  verbs: [get, list, watch]
- level: None
  userGroups: [system:nodes]
  resources:
  - group: ""
    resources: [pods, pods/status, nodes/status, serviceaccounts/token]
# Who reads Secrets.
- level: Metadata
  resources:
  - group: ""
    resources: [secrets]
# Other reading.
- level: None
  verbs: [get, list, watch, head, options]
# Who changes what.
- level: Metadata
