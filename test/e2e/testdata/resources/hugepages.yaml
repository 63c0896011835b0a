apiVersion: v1
kind: Pod
metadata: {name: huge}
spec:
  terminationGracePeriodSeconds: 0
  containers:
    - name: main
      image: skiff.test/box:v1
      command: [sleep, "1000000"]
      resources: {limits: {cpu: 100m, memory: 64Mi, hugepages-2Mi: 4Mi}}
      env:
        - {name: PAGES, valueFrom: {resourceFieldRef: {resource: limits.hugepages-2Mi, divisor: 1Mi}}}
      volumeMounts:
        - {name: pages, mountPath: /pages}
  volumes:
    - {name: pages, emptyDir: {medium: HugePages}}
