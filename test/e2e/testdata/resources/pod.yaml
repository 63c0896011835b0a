apiVersion: v1
kind: Pod
metadata: {name: NAME}
spec:
  terminationGracePeriodSeconds: 0
  containers:
    - name: main
      image: skiff.test/box:v1
      command: [sleep, "1000000"]
      resources: {limits: {cpu: CPUS, memory: 64Mi}}
