apiVersion: v1
kind: Pod
metadata: {name: driver}
spec:
  terminationGracePeriodSeconds: 1
  containers:
    - name: plugin
      image: skiff.test/dradriver:v1
      volumeMounts:
        - {name: registry, mountPath: /var/lib/kubelet/plugins_registry}
        - {name: plugins, mountPath: /var/lib/kubelet/plugins}
        - {name: cdi, mountPath: /var/run/cdi}
  volumes:
    - {name: registry, hostPath: {path: /var/lib/kubelet/plugins_registry}}
    - {name: plugins, hostPath: {path: /var/lib/kubelet/plugins}}
    - {name: cdi, hostPath: {path: /var/run/cdi, type: DirectoryOrCreate}}
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: log}
spec:
  selectors: [{cel: {expression: device.driver == "log.skiff.test"}}]
---
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata: {name: box}
spec:
  driver: log.skiff.test
  nodeName: box
  pool: {name: box, generation: 1, resourceSliceCount: 1}
  devices: [{name: log}]
