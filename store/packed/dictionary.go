package packed

import (
	"sync"

	"github.com/klauspost/compress/s2"
)

var dictionary = sync.OnceValue(func() *s2.Dict { return s2.MakeDict([]byte(phrases), nil) })

// phrases are what managed fields usually say. State files refer to their positions, so they must never change.
const phrases = "" +
	// Parts of other kinds.
	`"f:progressDeadlineSeconds":{},"f:replicas":{},"f:revisionHistoryLimit":{},"f:selector":{},"f:strategy":{"f:rollingUpdate":{".":{},"f:maxSurge":{},` +
	`"f:maxUnavailable":{}},"f:type":{}},"f:template":{"f:metadata":{"f:annotations":{".":{},"f:deployment.kubernetes.io/revision":{}}},"f:lastUpdateTime":{},` +
	`"f:availableReplicas":{},"f:fullyLabeledReplicas":{},"f:readyReplicas":{},"f:terminatingReplicas":{},"f:updatedReplicas":{}}}` +
	`"f:internalTrafficPolicy":{},"f:ports":{".":{},"k:{\"port\":80,\"protocol\":\"TCP\"}":{".":{},"f:port":{},"f:protocol":{},"f:targetPort":{}}},"f:sessionAffinity":{},` +
	`{"f:count":{},"f:firstTimestamp":{},"f:involvedObject":{},"f:lastTimestamp":{},"f:message":{},"f:reason":{},"f:reportingComponent":{},` +
	`"f:reportingInstance":{},"f:source":{"f:component":{},"f:host":{}},"f:type":{}}{"f:data":{".":{},"f:kubectl.kubernetes.io/last-applied-configuration":{}}},` +
	// A pod's metadata.
	`{"f:metadata":{"f:finalizers":{".":{},"v:\"batch.kubernetes.io/job-tracking\"":{}},"f:generateName":{},"f:labels":{".":{},` +
	`"f:batch.kubernetes.io/controller-uid":{},"f:batch.kubernetes.io/job-name":{},"f:controller-uid":{},"f:job-name":{}},` +
	`"f:app.kubernetes.io/component":{},"f:app.kubernetes.io/instance":{},"f:app.kubernetes.io/managed-by":{},"f:app.kubernetes.io/name":{},` +
	`"f:helm.sh/chart":{},"f:controller-revision-hash":{},"f:statefulset.kubernetes.io/pod-name":{},` +
	`{"f:metadata":{"f:labels":{".":{},"f:app":{},"f:pod-template-hash":{}},"f:ownerReferences":{".":{},"k:{\"uid\":\"\"}":{}}},` +
	// Its spec.
	`"f:spec":{"f:containers":{"k:{\"name\":\"\"}":{".":{},"f:args":{},"f:command":{},"f:env":{".":{},"k:{\"name\":\"\"}":{".":{},"f:name":{},` +
	`"f:valueFrom":{".":{},"f:fieldRef":{},"f:secretKeyRef":{}}},"k:{\"name\":\"\"}":{".":{},"f:name":{},"f:value":{}}},"f:image":{},"f:imagePullPolicy":{},` +
	`"f:name":{},"f:ports":{".":{},"k:{\"containerPort\":80,\"protocol\":\"TCP\"}":{".":{},"f:containerPort":{},"f:name":{},"f:protocol":{}}},"f:livenessProbe":{".":{},` +
	`"f:readinessProbe":{".":{},"f:failureThreshold":{},"f:httpGet":{".":{},"f:path":{},"f:port":{},"f:scheme":{}},"f:initialDelaySeconds":{},"f:periodSeconds":{},` +
	`"f:successThreshold":{},"f:timeoutSeconds":{}},"f:resources":{".":{},"f:limits":{".":{},"f:cpu":{},"f:memory":{}},"f:requests":{".":{},"f:cpu":{},"f:memory":{}}},` +
	`"f:securityContext":{".":{},"f:allowPrivilegeEscalation":{},"f:capabilities":{".":{},"f:drop":{}},"f:readOnlyRootFilesystem":{},"f:runAsGroup":{},` +
	`"f:runAsNonRoot":{},"f:runAsUser":{},"f:seccompProfile":{"f:volumeMounts":{".":{},"k:{\"mountPath\":\"/\"}":{".":{},"f:mountPath":{},"f:name":{},"f:readOnly":{}}}}},` +
	`"f:automountServiceAccountToken":{},"f:nodeName":{},"f:nodeSelector":{},"f:serviceAccount":{},"f:serviceAccountName":{},"f:fsGroup":{}},"f:tolerations":{},` +
	`"f:volumes":{".":{},"k:{\"name\":\"\"}":{".":{},"f:configMap":{".":{},"f:defaultMode":{},"f:name":{}},"f:emptyDir":{},"f:persistentVolumeClaim":{".":{},"f:claimName":{}}}}}` +
	`"f:resources":{},"f:terminationMessagePath":{},"f:terminationMessagePolicy":{}}},"f:dnsPolicy":{},"f:enableServiceLinks":{},"f:restartPolicy":{},` +
	`"f:schedulerName":{},"f:securityContext":{},"f:terminationGracePeriodSeconds":{}}}` +
	// Its status.
	`{"f:status":{"f:allocatedResources":{".":{},"f:cpu":{},"f:memory":{}},"f:conditions":{"k:{\"type\":\"ContainersReady\"}":{".":{},"f:lastProbeTime":{},` +
	`"f:lastTransitionTime":{},"f:observedGeneration":{},"f:status":{},"f:type":{}},"k:{\"type\":\"Initialized\"}":{".":{},"f:lastProbeTime":{},` +
	`"f:lastTransitionTime":{},"f:observedGeneration":{},"f:status":{},"f:type":{}},"k:{\"type\":\"PodReadyToStartContainers\"}":{".":{},"f:lastProbeTime":{},` +
	`"f:lastTransitionTime":{},"f:observedGeneration":{},"f:status":{},"f:type":{}},"k:{\"type\":\"PodScheduled\"}":{"f:observedGeneration":{}},` +
	`"k:{\"type\":\"Ready\"}":{".":{},"f:lastProbeTime":{},"f:lastTransitionTime":{},"f:observedGeneration":{},"f:status":{},"f:type":{}}},"f:containerStatuses":{},` +
	`"f:hostIP":{},"f:hostIPs":{},"f:observedGeneration":{},"f:phase":{},"f:podIP":{},"f:podIPs":{".":{},"k:{\"ip\":\"10.42.0.\"}":{".":{},"f:ip":{}}},"f:startTime":{}}}` +
	// The protobuf of an entry around these.
	"kubectl-client-side-apply\x12\x05Apply\x1a\x07apps/v1\x10\x00\x32\x08FieldsV1\x3a" +
	"\x0a\x17kube-controller-manager\x12\x06Update\x1a\x02v1\x22\x08\x08\x0a\x07kubelet\x12\x06Update\x42\x06status\x8a\x01"
