# Upstream's specs without the label [Conformance] that concern nodes, storage and autoscaling. In each list,
# the first entry whose expression matches the name of a spec counts. `make conformance-accept` generates
# the table in docs/conformance.md from it.

# The rows of the table.
areas:
  - {name: "Probes", specs: '^\[sig-node\] Prob'}
  - {name: "Lifecycle hooks", specs: '^\[sig-node\].*(Lifecycle (Hook|[Ss]leep)|PreStop)'}
  - {name: "Restart rules and back-off", specs: '^\[sig-node\].*(restart policy|RestartAllContainers|back-off)'}
  - {name: "Security contexts, AppArmor, sysctls", specs: '^\[sig-node\] (Security Context|AppArmor|Sysctls|PrivilegedPod|User Namespaces|Kubelet (with|running))'}
  - {name: "Pod-level resources", specs: '^\[sig-node\].*\[FeatureGate:PodLevelResources\]'}
  - {name: "In-place resizing", specs: '^\[sig-node\].*InPlace'}
  - {name: "Dynamic resource allocation", specs: '^\[sig-node\].*(\[DRA\]|DynamicResourceAllocation)'}
  - {name: "Environment variables from files", specs: '^\[sig-node\] FileKeyRef'}
  - {name: "Other specs of sig-node", specs: '^\[sig-node\]'}
  - {name: "CSI driver csi-hostpath", specs: '^\[sig-storage\].*\[Driver: csi-hostpath\]'}
  - {name: "CSI mock driver", specs: '^\[sig-storage\] (CSI Mock|MutableCSINode)'}
  - {name: "Local volumes", specs: '^\[sig-storage\].*(\[Driver: local\]|PersistentVolumes-local)'}
  - {name: "hostPath and emptyDir volumes", specs: '^\[sig-storage\].*(\[Driver: (hostPath|emptydir)|HostPath|EmptyDir)'}
  - {name: "ConfigMaps, Secrets, downward API", specs: '^\[sig-storage\] (ConfigMap|Secrets|Projected|Downward)'}
  - {name: "NFS and iSCSI", specs: '^\[sig-storage\].*(\[Driver: (nfs|iscsi)|NFS)'}
  - {name: "Other volumes and drivers", specs: '^\[sig-storage\]'}
  - {name: "HorizontalPodAutoscalers", specs: '^\[sig-autoscaling\]'}

# Specs that are not run.
leftOut:
  - {name: "needs a cloud", specs: '\[Driver: (pd\.csi\.storage\.gke\.io|azure-disk|azure-file|vsphere|cinder)\]|\[Provider:|\[Feature:(StorageProvider|NodeProblemDetector|Cluster.*Scal.*)\]|AWS KMS'}
  - {name: "needs an NFS server in the kernel", specs: '\[Driver: nfs3?\]|NFS'}
  - {name: "needs iSCSI", specs: '\[Driver: iscsi\]'}
  - {name: "needs special hardware or a system with SELinux", specs: 'gce-localssd|\[Feature:(SELinux|GPU|DownwardAPIHugePages)|SELinux'}
  - {name: "needs SSH", specs: '\[Disruptive\]'}
  - {name: "needs the journal of systemd", specs: '\[Feature:NodeLogQuery\]'}
  - {name: "features that are off by default", specs: '\[Feature:OffByDefault\]|\[Alpha\]'}
  - {name: "not implemented", specs: '\[DRA\]|DynamicResourceAllocation|InPlace'}

# Why specs fail or skip themselves.
reasons:
  - {name: "needs AppArmor", specs: 'AppArmor'}
  - {name: "the process is not called kubelet", specs: 'Kubelet running in user namespace|Mount propagation'}
  - {name: "needs dummy network interfaces in the kernel", specs: 'PrivilegedPod'}
  - {name: "needs a runtime handler for tests", specs: '^\[sig-node\] RuntimeClass'}
  - {name: "needs a credential provider for tests", specs: 'ImageCredentialProvider'}
  - {name: "needs a limit of 100 terminated pods", specs: 'Pod garbage collector'}
  - {name: "needs getsubids on the node", specs: 'configured hostUID/hostGID range'}
  - {name: "needs the image of an NFS provisioner", specs: 'DynamicProvisioner External'}
  - {name: "needs more nodes", specs: 'PersistentVolumes-local StatefulSet'}
  - {name: "needs the snapshot controller in a pod", specs: 'Snapshot Controller metrics'}
  - {name: "the file systems of local disks are not enlarged", specs: 'PersistentVolumes-expansion'}
  - {name: "not run again since the cause was fixed", specs: 'cap back-off at|restart all containers on sidecar|limits.cpu/memory from pod level|user namespaced pods|HostPathType is HostPathFile|nonexistent volume subPath'}
  - {name: "failed on an overloaded machine, and not run again", specs: 'disable liveness probes while|liveness probe after startup probe|CSI Mock volume expansion|csi-hostpath.*filesystem volmode.*multiVolume.*same volume mode.*same node'}
  - {name: "not for this type of volume", specs: '\[Testpattern: |fsGroup'}
