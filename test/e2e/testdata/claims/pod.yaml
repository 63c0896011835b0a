apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: NAME}
spec:
  devices:
    requests: [{name: log, exactly: {deviceClassName: log}}]
---
apiVersion: v1
kind: Pod
metadata: {name: NAME}
spec:
  terminationGracePeriodSeconds: 1
  resourceClaims: [{name: log, resourceClaimName: NAME}]
  containers:
    - name: main
      image: skiff.test/box:v1
      command: [sleep, "1000000"]
      resources: {claims: [{name: log}]}
    - name: other
      image: skiff.test/box:v1
      command: [sleep, "1000000"]
