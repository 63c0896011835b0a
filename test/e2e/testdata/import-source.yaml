# The source of TestImport. IMAGE stands for host.BoxImage.
apiVersion: v1
kind: List
items:
- {apiVersion: v1, kind: Namespace, metadata: {name: shop}}
- {apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: longhorn}, provisioner: skiff.io/local, volumeBindingMode: WaitForFirstConsumer}
- {apiVersion: v1, kind: ServiceAccount, metadata: {name: web, namespace: shop}}
- {apiVersion: v1, kind: Secret, metadata: {name: sh.helm.release.v1.shop.v1, namespace: shop}, type: helm.sh/release.v1, stringData: {release: H4sI}}
- {apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: shop}, rules: [{apiGroups: [""], resources: [nodes], verbs: [get]}]}
- apiVersion: rbac.authorization.k8s.io/v1
  kind: ClusterRoleBinding
  metadata: {name: shop}
  roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: shop}
  subjects: [{kind: ServiceAccount, name: web, namespace: shop}, {apiGroup: rbac.authorization.k8s.io, kind: User, name: stranger}]
- apiVersion: apiextensions.k8s.io/v1
  kind: CustomResourceDefinition
  metadata: {name: buckets.shop.example}
  spec:
    group: shop.example
    scope: Namespaced
    names: {kind: Bucket, plural: buckets}
    versions: [{name: v1, served: true, storage: true, subresources: {status: {}}, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]
- {apiVersion: v1, kind: Service, metadata: {name: web, namespace: shop}, spec: {type: NodePort, clusterIP: 10.43.0.77, selector: {app: web}, ports: [{name: a, port: 80, nodePort: 30080}, {name: b, port: 81, nodePort: 30081}]}}
- {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: files, namespace: shop}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}
- {apiVersion: autoscaling/v2, kind: HorizontalPodAutoscaler, metadata: {name: web, namespace: shop}, spec: {maxReplicas: 1, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}}}
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: web, namespace: shop}
  spec:
    selector: {matchLabels: {app: web}}
    template:
      metadata: {labels: {app: web}}
      spec:
        serviceAccountName: web
        nodeSelector: {kubernetes.io/hostname: old}
        volumes: [{name: files, persistentVolumeClaim: {claimName: files}}]
        containers: [{name: main, image: IMAGE, command: [sh, -c, "trap exit TERM; sleep 10000 & wait"], volumeMounts: [{name: files, mountPath: /data}]}]
- apiVersion: apps/v1
  kind: StatefulSet
  metadata: {name: db, namespace: shop}
  spec:
    selector: {matchLabels: {app: db}}
    persistentVolumeClaimRetentionPolicy: {whenScaled: Delete, whenDeleted: Delete}
    volumeClaimTemplates: [{metadata: {name: data}, spec: {storageClassName: longhorn, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]
    template:
      metadata: {labels: {app: db}}
      spec:
        containers:
        - name: main
          image: IMAGE
          command: [sh, -c, "trap 'echo stop >>/data/log; exit' TERM; echo start >>/data/log; sleep 10000 & wait"]
          volumeMounts: [{name: data, mountPath: /data}]
- apiVersion: apps/v1
  kind: DaemonSet
  metadata: {name: agent, namespace: shop}
  spec:
    selector: {matchLabels: {app: agent}}
    template: {metadata: {labels: {app: agent}}, spec: {containers: [{name: main, image: IMAGE, command: [sh, -c, "trap exit TERM; sleep 10000 & wait"]}]}}
- {apiVersion: batch/v1, kind: Job, metadata: {name: setup, namespace: shop}, spec: {template: {spec: {restartPolicy: Never, containers: [{name: main, image: IMAGE, command: ["true"]}]}}}}
- apiVersion: batch/v1
  kind: CronJob
  metadata: {name: report, namespace: shop}
  spec: {schedule: 0 0 29 2 *, jobTemplate: {spec: {template: {spec: {restartPolicy: Never, containers: [{name: main, image: IMAGE, command: ["true"]}]}}}}}
- {apiVersion: v1, kind: Pod, metadata: {name: bare, namespace: shop}, spec: {serviceAccountName: web, containers: [{name: main, image: IMAGE, command: [sh, -c, "trap exit TERM; sleep 10000 & wait"]}]}}

# Only the source has its image, and Pod Security keeps root out.
- {apiVersion: v1, kind: Namespace, metadata: {name: vault, labels: {pod-security.kubernetes.io/enforce: restricted}}}
- {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: keys, namespace: vault}, spec: {accessModes: [ReadWriteOncePod], resources: {requests: {storage: 1Gi}}}}
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: vault, namespace: vault}
  spec:
    selector: {matchLabels: {app: vault}}
    template:
      metadata: {labels: {app: vault}}
      spec:
        securityContext: {runAsUser: 1234, runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
        volumes: [{name: keys, persistentVolumeClaim: {claimName: keys}}]
        containers:
        - name: main
          image: docker.io/library/debian:13-slim
          command: [sh, -c, "trap exit TERM; umask 77; echo secret >/data/key; sleep 10000 & wait"]
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: keys, mountPath: /data}]
