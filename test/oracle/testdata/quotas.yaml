# The cases of quotas_test.go.
limits:
- {type: Container, default: {cpu: 700m, memory: 64Mi}, defaultRequest: {cpu: 100m}, maxLimitRequestRatio: {cpu: "7"}}
- {type: Container, min: {cpu: 100m, memory: 32Mi}, max: {cpu: "1", memory: 1Gi}}
- {type: Pod, min: {cpu: 150m}, max: {cpu: 1500m, memory: 1Gi}, maxLimitRequestRatio: {cpu: 2500m}}
- {type: PersistentVolumeClaim, min: {storage: 1Gi}, max: {storage: 2Gi}}
- {type: Container, default: {cpu: 300m, memory: 128Mi, ephemeral-storage: 100Mi}, max: {cpu: 800m}}
- {type: Container, defaultRequest: {cpu: 50m, memory: 100M}, maxLimitRequestRatio: {memory: 1100m}}
- {type: Container, max: {example.com/gpu: "1"}}
- {type: Pod, max: {cpu: "1"}}
- {type: Pod, min: {memory: 64Mi}}
- {type: PersistentVolumeClaim, max: {storage: 2500Mi}}
quotas:
- hard: {count/services: "1", count/persistentvolumeclaims: "2", configmaps: "1", count/secrets: "2", count/deployments.apps: "1"}
- hard: {limits.memory: 1Gi, requests.ephemeral-storage: 1G, gold.storageclass.storage.k8s.io/persistentvolumeclaims: "1"}
- hard: {gpu.deviceclass.resource.k8s.io/devices: "4", count/resourceclaims.resource.k8s.io: "3"}
- {hard: {requests.cpu: 1500m, limits.memory: 512Mi}, scopes: [Terminating]}
- {hard: {requests.storage: 4Gi}, scopeSelector: {matchExpressions: [{scopeName: VolumeAttributesClass, operator: In, values: [fast]}]}}
- hard: {pods: "3", count/pods: "4", services: "2", persistentvolumeclaims: "2"}
- hard: {cpu: "1", requests.memory: 256Mi, limits.cpu: "3"}
- hard: {requests.cpu: "2", limits.ephemeral-storage: 1Gi, requests.example.com/gpu: "3", hugepages-2Mi: 4Mi}
- hard: {services.nodeports: "3", services.loadbalancers: "1", requests.storage: 4Gi, gold.storageclass.storage.k8s.io/requests.storage: 2Gi}
- {hard: {pods: "1"}, scopes: [BestEffort]}
- {hard: {pods: "2", cpu: "2"}, scopes: [NotBestEffort, NotTerminating]}
- {hard: {pods: "1"}, scopes: [Terminating]}
- {hard: {pods: "1"}, scopes: [CrossNamespacePodAffinity]}
- {hard: {pods: "1"}, scopeSelector: {matchExpressions: [{scopeName: PriorityClass, operator: In, values: [high]}]}}
- {hard: {pods: "4"}, scopeSelector: {matchExpressions: [{scopeName: PriorityClass, operator: NotIn, values: [high]}]}}
- {hard: {pods: "4"}, scopeSelector: {matchExpressions: [{scopeName: PriorityClass, operator: DoesNotExist}]}}
- {hard: {persistentvolumeclaims: "1"}, scopeSelector: {matchExpressions: [{scopeName: VolumeAttributesClass, operator: Exists}]}}
# Pods also get random containers and resources.
pods:
- {}
- {}
- {}
- {activeDeadlineSeconds: 500, priorityClassName: high}
- {activeDeadlineSeconds: 500}
- {priorityClassName: low}
- {runtimeClassName: heavy}
- {resources: {limits: {cpu: "1", memory: 1Gi}}}
- {resources: {requests: {cpu: 800m}}}
- affinity: {podAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1, podAffinityTerm: {topologyKey: k, namespaceSelector: {}}}]}}
- affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: k, namespaces: [a]}]}}
# Other objects by the path of their resource, with the changes that they may get.
others:
  /api/v1/persistentvolumeclaims:
    objects:
    - spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1500m}}}
    - spec: {accessModes: [ReadWriteOnce], storageClassName: gold, resources: {requests: {storage: 1500Mi}}}
    - spec: {accessModes: [ReadWriteOnce], storageClassName: gold, volumeAttributesClassName: fast, resources: {requests: {storage: 1Gi}}}
    - spec: {accessModes: [ReadWriteOnce], volumeAttributesClassName: fast, resources: {requests: {storage: 3Gi}}}
    changes:
    - status: {phase: Bound, capacity: {storage: 1Gi}}
    - status: {phase: Bound, allocatedResources: {storage: 2Gi}, currentVolumeAttributesClassName: fast}
    - spec: {resources: {requests: {storage: 2Gi}}}
    - spec: {resources: {requests: {storage: 3Gi}}}
    - spec: {volumeAttributesClassName: fast}
  /api/v1/services:
    objects:
    - spec: {ports: [{port: 1}]}
    - spec: {type: NodePort, ports: [{name: a, port: 1}, {name: b, port: 2}]}
    - spec: {type: LoadBalancer, ports: [{port: 1}]}
    - spec: {type: LoadBalancer, allocateLoadBalancerNodePorts: false, ports: [{port: 1}]}
    changes:
    - spec: {type: ClusterIP}
    - spec: {type: NodePort}
    - spec: {type: LoadBalancer}
  /api/v1/configmaps: {objects: [{}], changes: [{data: {a: b}}]}
  /api/v1/secrets: {objects: [{}], changes: [{data: {a: ""}}]}
  /apis/apps/v1/deployments:
    objects: [{spec: {selector: {matchLabels: {a: b}}, template: {metadata: {labels: {a: b}}, spec: {containers: [{name: c, image: i}]}}}}]
    changes: [{spec: {replicas: 2}}]
  /apis/resource.k8s.io/v1/resourceclaims:
    objects:
    - spec: {devices: {requests: [{name: a, exactly: {deviceClassName: gpu, count: 2}}]}}
    - spec: {devices: {requests: [{name: a, exactly: {deviceClassName: gpu, allocationMode: All}}]}}
    - spec: {devices: {requests: [{name: a, firstAvailable: [{name: b, deviceClassName: gpu, count: 3}, {name: c, deviceClassName: gpu}]}]}}
    changes: [{metadata: {labels: {a: b}}}]
