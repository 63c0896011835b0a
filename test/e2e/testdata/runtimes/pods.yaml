apiVersion: v1
kind: Pod
metadata: {name: web, labels: {app: web}}
spec:
  nodeName: other
  terminationGracePeriodSeconds: 1
  tolerations: [{key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 1}]
  containers:
    - name: main
      image: skiff.test/box:v1
      command: [sh, -c, "echo served >/tmp/index.html && exec httpd -f -h /tmp"]
      ports: [{containerPort: 80, hostPort: 8080}]
      # It cannot run while the runtime is away, which is no failure.
      livenessProbe: {exec: {command: ["true"]}, periodSeconds: 1, timeoutSeconds: 30, failureThreshold: 1}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {app: web}, ports: [{port: 80}]}
---
apiVersion: v1
kind: Pod
metadata: {name: job}
spec:
  nodeName: other
  restartPolicy: Never
  containers:
    - {name: main, image: skiff.test/box:v1, command: [sh, -c, "until [ -e /tmp/end ]; do sleep 0.2; done; sleep 1; exit 3"]}
---
apiVersion: v1
kind: Pod
metadata: {name: crashing}
spec:
  nodeName: other
  tolerations: [{key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 1}]
  containers:
    - {name: main, image: skiff.test/box:v1, command: [nc, -l, -p, "80"]} # exits after one connection
---
apiVersion: v1
kind: Pod
metadata: {name: idle}
spec:
  nodeName: other
  terminationGracePeriodSeconds: 1
  containers:
    - {name: main, image: skiff.test/box:v1, command: [sleep, "1000"]}
---
apiVersion: v1
kind: Pod
metadata: {name: client}
spec:
  nodeName: server
  terminationGracePeriodSeconds: 1
  containers:
    - {name: main, image: skiff.test/box:v1, command: [sleep, "1000"]}
---
apiVersion: v1
kind: Pod
metadata: {name: strict}
spec:
  nodeName: other
  securityContext: {supplementalGroupsPolicy: Strict}
  containers:
    - {name: main, image: skiff.test/box:v1, command: [id]}
