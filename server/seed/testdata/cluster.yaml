# Objects as Kubernetes 1.26 has them.
- {apiVersion: v1, kind: Namespace, metadata: {name: a}, status: {phase: Active}}
- {apiVersion: v1, kind: ServiceAccount, metadata: {namespace: a, name: robot}}
- {apiVersion: v1, kind: ConfigMap, metadata: {namespace: a, name: kube-root-ca.crt}, data: {ca.crt: old}}
- {apiVersion: v1, kind: Secret, metadata: {namespace: a, name: password}, data: {password: dGhlIHNlY3JldCBvZiB0aGlzIHRlc3Q=}}
- apiVersion: v1
  kind: Service
  metadata:
    namespace: a
    name: web
    creationTimestamp: "2023-01-02T03:04:05Z"
    managedFields: [{manager: helm, operation: Update, apiVersion: v1, fieldsType: FieldsV1, fieldsV1: {"f:spec": {}}}]
  spec: {type: NodePort, clusterIP: 10.43.7.7, clusterIPs: [10.43.7.7], ipFamilies: [IPv4], ports: [{port: 80, nodePort: 8080}]}
- apiVersion: apps/v1
  kind: StatefulSet
  metadata: {namespace: a, name: db, generation: 7}
  spec:
    replicas: 0
    selector: {matchLabels: {app: db}}
    template: {metadata: {labels: {app: db}}, spec: {containers: [{name: db, image: "db:1"}]}}
- apiVersion: apps/v1
  kind: ControllerRevision
  metadata: {namespace: a, name: db-1, labels: {app: db}, ownerReferences: [{apiVersion: apps/v1, kind: StatefulSet, name: db, uid: StatefulSet/db, controller: true}]}
  revision: 1
  data: {spec: {template: {$patch: replace, metadata: {creationTimestamp: null, labels: {app: db}}, spec: {containers: [{name: db, image: "db:1"}]}}}}
- apiVersion: batch/v1
  kind: Job
  metadata: {namespace: a, name: done}
  spec:
    selector: {matchLabels: {controller-uid: old}}
    template: {metadata: {labels: {controller-uid: old, job-name: done}}, spec: {restartPolicy: Never, containers: [{name: job, image: "job:1"}]}}
  status: {succeeded: 1, conditions: [{type: Complete, status: "True"}]}
- apiVersion: flowcontrol.apiserver.k8s.io/v1beta3
  kind: FlowSchema
  metadata: {name: mine}
  spec: {priorityLevelConfiguration: {name: global-default}, dropped: true}
- apiVersion: apiextensions.k8s.io/v1
  kind: CustomResourceDefinition
  metadata: {name: boats.example.com}
  spec:
    group: example.com
    scope: Namespaced
    names: &names {plural: boats, singular: boat, kind: Boat, listKind: BoatList}
    versions:
    - name: v1
      served: true
      storage: true
      subresources: {status: {}}
      schema: {openAPIV3Schema: {type: object, properties: {spec: {type: object, properties: {oars: {type: integer, maximum: 2}}}, status: {type: object, x-kubernetes-preserve-unknown-fields: true}}}}
  status: {acceptedNames: *names, storedVersions: [v1], conditions: [{type: NamesAccepted, status: "True"}, {type: Established, status: "True"}]}
# It is older than the limit in its schema.
- {apiVersion: example.com/v1, kind: Boat, metadata: {namespace: a, name: galley}, spec: {oars: 40}, status: {afloat: true}}
- {apiVersion: helm.cattle.io/v1, kind: HelmChartConfig, metadata: {namespace: a, name: shop}, spec: {valuesContent: "a: b"}}
- apiVersion: networking.k8s.io/v1
  kind: Ingress
  metadata: {namespace: a, name: web, annotations: {traefik.ingress.kubernetes.io/router.middlewares: a-missing@kubernetescrd}}
  spec: {rules: [{host: web.example, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}]}
# Objects that are refused, and those that depend on them.
- {apiVersion: example.com/v1, kind: Unknown, metadata: {namespace: a, name: owner}}
- {apiVersion: v1, kind: ConfigMap, metadata: {namespace: a, name: owned, ownerReferences: [{apiVersion: example.com/v1, kind: Unknown, name: owner, uid: Unknown/owner}]}}
- {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {namespace: a, name: invalid, labels: {"no label": x}}}
- apiVersion: v1
  kind: PersistentVolume
  metadata: {name: photos}
  spec:
    hostPath: {path: /photos}
    capacity: {storage: 1Gi}
    accessModes: [ReadWriteOnce]
    persistentVolumeReclaimPolicy: Delete
    claimRef: {namespace: a, name: invalid, uid: PersistentVolumeClaim/invalid}
  status: {phase: Bound}
