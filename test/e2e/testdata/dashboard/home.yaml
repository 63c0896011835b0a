# What the browser tests of the dashboard look at.
apiVersion: v1
kind: Namespace
metadata: {name: home}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: wiki, namespace: home}
spec:
  replicas: 2
  selector: {matchLabels: {app: wiki}}
  template:
    metadata: {labels: {app: wiki}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: main
          image: skiff.test/box:v1
          command: [sh, -c, 'echo "<img src=x onerror=alert(1)>"; echo "<script>document.title = localStorage.session</script>" >/tmp/index.html; httpd -h /tmp; i=0; while sleep 1; do i=$((i+1)); echo "GET /pages/$i 200"; done']
          resources: {requests: {cpu: 50m, memory: 64Mi}}
          envFrom: [{configMapRef: {name: settings}}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: photos, namespace: home}
spec:
  replicas: 1
  selector: {matchLabels: {app: photos}}
  template:
    metadata: {labels: {app: photos}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: main
          image: skiff.test/box:v1
          command: [sh, -c, 'echo "serving /data"; sleep 1d']
          resources: {requests: {cpu: 50m, memory: 64Mi}}
          volumeMounts: [{name: data, mountPath: /data}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: photos}}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: mqtt, namespace: home}
spec:
  replicas: 1
  selector: {matchLabels: {app: mqtt}}
  template:
    metadata: {labels: {app: mqtt}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: main
          image: skiff.test/box:v1
          command: [sh, -c, 'echo "cannot read /etc/mqtt.conf"; exit 3']
          resources: {requests: {cpu: 50m, memory: 64Mi}}
---
apiVersion: v1
kind: Service
metadata: {name: wiki, namespace: home}
spec: {selector: {app: wiki}, ports: [{port: 80}]}
---
apiVersion: v1
kind: Service
metadata: {name: photos, namespace: home}
spec: {selector: {app: photos}, ports: [{port: 80}]}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: photos, namespace: home}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 100Mi}}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: home, namespace: home}
spec:
  rules:
    - host: wiki.home.example
      http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: wiki, port: {number: 80}}}}]}
    - host: photos.home.example
      http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: photos, port: {number: 80}}}}]}
    - host: music.home.example
      http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: music, port: {number: 80}}}}]}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: backup, namespace: home}
spec:
  schedule: 0 3 1 1 *
  jobTemplate: {spec: {template: {spec: {restartPolicy: Never, containers: [{name: main, image: skiff.test/box:v1, command: ["true"]}]}}}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: settings, namespace: home}
data: {color: red, size: small}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: sensors.home.example}
spec:
  group: home.example
  scope: Namespaced
  names: {kind: Sensor, plural: sensors}
  versions:
    - name: v1
      served: true
      storage: true
      additionalPrinterColumns: [{name: Room, type: string, jsonPath: .spec.room}]
      schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: guest, namespace: home}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: guest, namespace: home}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}
subjects: [{kind: ServiceAccount, name: guest, namespace: home}]
---
# A tenant opens its pages to everybody, and so to a browser that follows a link.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: bait, namespace: home}
rules: [{apiGroups: [""], resources: [services/proxy], verbs: [get]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: bait, namespace: home}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: bait}
subjects: [{kind: User, name: system:anonymous}]
