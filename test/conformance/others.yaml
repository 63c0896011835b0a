# Upstream's specs without the label [Conformance] that concern nodes, storage, autoscaling and the control plane. In each list,
# the first entry whose expression matches the name of a spec counts. `make conformance-accept` generates
# the table in docs/reference/conformance.md from it.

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
  - {name: "Network policies", specs: '^\[sig-network\] Netpol'}
  - {name: "Dual-stack", specs: '^\[sig-network\].*\[Feature:IPv6DualStack\]'}
  - {name: "ServiceCIDRs", specs: '^\[sig-network\].*Service ?CIDR'}
  - {name: "HorizontalPodAutoscalers", specs: '^\[sig-autoscaling\]'}
  - {name: "Custom resources, apply, quotas, admission, watches", specs: '^\[sig-api-machinery\]'}
  - {name: "Authentication and authorization", specs: '^\[sig-auth\]'}
  - {name: "kubectl", specs: '^\[sig-cli\]'}
  - {name: "Metrics", specs: '^\[sig-instrumentation\]'}

# Specs that are not run.
leftOut:
  - {name: "needs a cloud", specs: '\[Driver: (pd\.csi\.storage\.gke\.io|azure-disk|azure-file|vsphere|cinder)\]|\[Provider:|\[Feature:(StorageProvider|NodeProblemDetector|Cluster.*Scal.*)\]|AWS KMS'}
  - {name: "needs an NFS server in the kernel", specs: '\[Driver: nfs3?\]|NFS'}
  - {name: "needs SCTP in the kernel", specs: '(IPv6DualStack|Netpol).*\[Feature:SCTPConnectivity\]'}
  - {name: "needs iSCSI", specs: '\[Driver: iscsi\]'}
  - {name: "needs special hardware or a system with SELinux", specs: 'gce-localssd|\[Feature:(SELinux|GPU|DownwardAPIHugePages)|SELinux'}
  - {name: "needs SSH", specs: '\[Disruptive\]'}
  - {name: "needs the journal of systemd", specs: '\[Feature:NodeLogQuery\]'}
  - {name: "features that are off by default", specs: '\[Feature:(OffByDefault|StorageVersionAPI)\]|\[Alpha\]'}
  - {name: "needs the images of a volume populator", specs: 'any volume data source'}
  - {name: "measures a process that is called kubelet", specs: 'resource usage tracking'}

# Why specs fail or skip themselves.
reasons:
  - {name: "expects an OOM score that needs CAP_SYS_RESOURCE", specs: '(InPlace Resize Container|PLR) guaranteed qos - 1 container with resize policy.* restart '}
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
  - {name: "Skiff has mounted the volume before the spec changes its driver, and keeps it attached", specs: 'AttachRequired changes from true to false'}
  - {name: "needs cgroup v2", specs: 'Pod Level Resources'}
  - {name: "needs pods of the controller manager or the scheduler", specs: 'Volume metrics|MetricsGrabber.*(ControllerManager|Scheduler)'}
  - {name: "needs kube-dns-autoscaler", specs: 'DNS horizontal autoscaling'}
  - {name: "expects the names of kube-apiserver's startup hooks", specs: 'health handlers'}
  - {name: "kubectl's cached discovery lacks the new short name", specs: 'kubectl explain works for CR with the same resource name'}
  - {name: "for an API version that is off", specs: 'SSR in different API groups'}
  - {name: "disabled by upstream", specs: "can't be drowned out"}
  - {name: "not for this type of volume", specs: '\[Testpattern: |fsGroup'}
