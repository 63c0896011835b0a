# A pod that does some work and then nothing, so that its counters can be read twice.
apiVersion: v1
kind: Pod
metadata: {name: idle}
spec:
  terminationGracePeriodSeconds: 0
  shareProcessNamespace: true # for a pause container, without which upstream finds no network
  containers:
  - name: limited
    image: skiff.test/box:v1
    command:
    - sh
    - -c
    - |
      dd if=/dev/zero of=/tmp/file bs=1M count=8 conv=fsync
      i=0; while [ $i -lt 300000 ]; do i=$((i+1)); done
      echo done; exec sleep 1000000
    resources: {requests: {cpu: 50m, memory: 20Mi}, limits: {cpu: 500m, memory: 60Mi}}
    readinessProbe: {exec: {command: ["true"]}, periodSeconds: 3600}
  - name: free
    image: skiff.test/box:v1
    command: [sh, -c, 'i=0; while [ $i -lt 300000 ]; do i=$((i+1)); done; echo done; exec sleep 1000000']
