package containerd

import (
	"maps"
	"strings"

	"github.com/containerd/containerd/v2/pkg/labels"
	"google.golang.org/protobuf/proto"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/runtime/containerd/tasks"
)

// sanitizeSandbox returns a copy of a sandbox's configuration without the labels and annotations that
// containerd interprets, because any user who can create pods can set them. It marks a sandbox that
// needs no process.
func sanitizeSandbox(config *runtimeapi.PodSandboxConfig) *runtimeapi.PodSandboxConfig {
	config = proto.CloneOf(config)
	isReserved := func(key, _ string) bool {
		return strings.HasPrefix(key, labels.ReservedPrefix) || key == tasks.NoProcessAnnotation
	}
	maps.DeleteFunc(config.GetAnnotations(), isReserved)
	maps.DeleteFunc(config.GetLabels(), isReserved)
	if config.GetLinux().GetSecurityContext().GetNamespaceOptions().GetPid() != runtimeapi.NamespaceMode_POD {
		if config.Annotations == nil {
			config.Annotations = map[string]string{}
		}
		config.Annotations[tasks.NoProcessAnnotation] = "true"
	}
	return config
}
