// Package containeroptions defines the annotation with which a pod asks for what Docker offers and the Kubernetes API
// does not (docs/guides/compose.md#container-options).
//
// Whoever may write a pod may set it. So no option grants more than the pod's spec already has, which is what Pod
// Security and admission policies judge. Package podoptions holds this rule, for the API server and the node.
package containeroptions

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"path"
	"strings"
)

// Prefix is followed by the name of a container. The annotation's value is Options in JSON.
const Prefix = "options.skiff.io/"

// ImageHealthCheck is the command of a probe that stands for the HEALTHCHECK of the image.
const ImageHealthCheck = "skiff:image-healthcheck"

// HostGateway is the address in Options.Hosts that stands for the node.
const HostGateway = "host-gateway"

// Options are those of one container.
type Options struct {
	// DependsOn delays the first start in each sandbox, so also that after a reboot.
	DependsOn []Dependency `json:"dependsOn,omitempty"`
	// Restart is Never or OnFailure, and MaxRestarts limits the latter. Unlike with restartPolicy, the pod does not end
	// with the container, so its Deployment does not replace it. A new sandbox starts the container again.
	Restart     string `json:"restart,omitempty"`
	MaxRestarts int    `json:"maxRestarts,omitempty"`
	// ImageVolumes is the path of a mount that is replaced by one for each VOLUME of the image; see VolumeDir.
	ImageVolumes string `json:"imageVolumes,omitempty"`
	// Existing are the paths of mounts whose hostPath is not created if it is missing.
	Existing []string `json:"existing,omitempty"`
	// Devices are the paths of mounts that the container may open as devices. Their hostPath is in /dev.
	Devices []string `json:"devices,omitempty"`
	// User is the name of a user in the image, or a number.
	User       string `json:"user,omitempty"`
	StopSignal string `json:"stopSignal,omitempty"`
	// Sysctls are those that MaySet allows, and Hosts are addresses by names that hostAliases do not take. Both are for the whole pod.
	Sysctls map[string]string `json:"sysctls,omitempty"`
	Hosts   map[string]string `json:"hosts,omitempty"`

	Runtime
}

// Runtime has the options that CRI cannot express, so that only the embedded runtime applies them.
type Runtime struct {
	// Fill are the paths of mounts that get the files and the owner of that directory in the image, if they are empty.
	Fill []string `json:"fill,omitempty"`
	// Tmpfs are the paths of mounts of emptyDirs in memory that are the container's own, and empty at each start.
	Tmpfs []string `json:"tmpfs,omitempty"`
	// Group is the name of the primary group, Groups are those of further ones.
	Group  string   `json:"group,omitempty"`
	Groups []string `json:"groups,omitempty"`
	Umask  *uint32  `json:"umask,omitempty"`
	// Ulimits has the soft and the hard limit, by names like nofile. -1 is unlimited.
	Ulimits   map[string][2]int64 `json:"ulimits,omitempty"`
	PidsLimit int64               `json:"pidsLimit,omitempty"`
}

// RuntimeAnnotation is that of a container in CRI. The kubelet sets it to Runtime in JSON.
const RuntimeAnnotation = "skiff.io/runtime-options"

// IsZero reports whether no option is set.
func (r Runtime) IsZero() bool {
	return len(r.Fill)+len(r.Tmpfs)+len(r.Group)+len(r.Groups)+len(r.Ulimits) == 0 && r.Umask == nil && r.PidsLimit == 0
}

// Values of Options.Restart.
const (
	Never     = "Never"
	OnFailure = "OnFailure"
)

// Conditions of a Dependency.
const (
	Started   = "Started"
	Healthy   = "Healthy"
	Completed = "Completed"
)

// Dependency is something in the pod's namespace. It is either a Job, which has to be complete, or a container.
type Dependency struct {
	Job string `json:"job,omitempty"`
	// App is the label app.kubernetes.io/name of the container's pods. Container is App by default.
	App       string `json:"app,omitempty"`
	Container string `json:"container,omitempty"`
	Condition string `json:"condition,omitempty"`
}

// VolumeDir returns the directory for the volume at a path of the container, below the subPath of ImageVolumes.
func VolumeDir(subPath, mountPath string) string {
	return path.Join(subPath, url.PathEscape(path.Join("/", mountPath)[1:]))
}

// maxSize limits the annotation, in bytes.
const maxSize = 16 << 10

// Parse parses the value of the annotation. It does not check the options against a pod.
func Parse(text string) (o Options, err error) {
	if len(text) > maxSize {
		return o, fmt.Errorf("may not be longer than %d bytes", maxSize)
	}
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&o); err != nil {
		return Options{}, fmt.Errorf("must be the options of a container in JSON: %w", err)
	}
	if decoder.More() {
		return Options{}, errors.New("must be one JSON object")
	}
	return o, o.Check()
}
