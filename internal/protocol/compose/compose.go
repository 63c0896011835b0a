// Package compose is what Skiff and its converter for Compose files say to each other
// (docs/internals/adr/0084-compose-files-become-plain-objects.md).
//
// The converter is the embedded program skiff-compose. It does not trust its input, and opens no file: it asks the
// caller for each one.
//
//	result, err := compose.Run(ctx, program, compose.Request{Dir: dir, Node: node}, compose.Below(dir))
package compose

import (
	"path/filepath"
	"slices"
)

// Labels of the objects.
const (
	// ProjectLabel has the project's name, in the form of a DNS label.
	ProjectLabel = "app.kubernetes.io/part-of"
	// ServiceLabel has the name of the service's Deployment or Job.
	ServiceLabel = "app.kubernetes.io/name"
)

// FileNames returns the names that a project's file can have, the preferred one first.
func FileNames() []string {
	return []string{"compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"}
}

// IsFile reports whether a path makes its directory a Compose project.
func IsFile(path string) bool { return slices.Contains(FileNames(), filepath.Base(path)) }

// SkiffFile is the last override file of a project, if it exists. Docker ignores it.
const SkiffFile = "compose.skiff.yaml"

// NoDir is where the files of a project without a directory appear to be.
const NoDir = "/project"

// Request describes a project, like the options of docker compose.
type Request struct {
	// Dir is the absolute path of the project's directory on Node. Without one, as for pasted text, files are read from
	// NoDir, and the relative bind mounts become directories of a claim.
	Dir string
	// Files and EnvFiles are absolute, or relative to Dir. The defaults are those of docker compose: COMPOSE_FILE, or one
	// of FileNames with its override file; and .env.
	Files, EnvFiles []string
	// Profiles take the place of COMPOSE_PROFILES.
	Profiles []string
	// Environment has variables that take precedence over EnvFiles. HOME is also the meaning of ~ in paths.
	Environment map[string]string
	// Project takes the place of COMPOSE_PROJECT_NAME, of the name in the file, and of the name of Dir.
	Project string
	// Namespace is an existing namespace for the objects. Without it, they include one that is named after the project.
	Namespace string
	// Node is the name of the node that has Dir. A project that uses its files, devices or ports only runs there. Without
	// it, published ports become load balancers.
	Node string
	// Built accepts build, as if its image existed under the name that Docker gives to it.
	Built bool
}

// Result is a converted project.
type Result struct {
	// Project is the name that Docker gives to the project.
	Project   string
	Namespace string
	// YAML has the objects, with comments, in an order in which they can be applied. It includes Secrets.
	YAML string
	// Warnings say what has no effect, or another one than with Docker. Each is one line.
	Warnings []string
	Services []Service
	Volumes  []Volume
	Binds    []Bind
	Ports    []Port
}

// Service is a service in an active profile.
type Service struct {
	// Name is the name in the file.
	Name, Image string
	// Kind is Deployment, Job or CronJob, and Object is its name.
	Kind, Object string
	// Build is true if Docker builds the image.
	Build bool
	// Claim keeps the VOLUMEs of the image, each in containeroptions.VolumeDir(Dir, path). It is empty for a service with replicas.
	Claim, Dir string
}

// Volume is a volume of Docker that has become a claim, or a directory in one.
type Volume struct {
	// Name is Docker's name for it, such as shop_data. It is empty for an anonymous volume.
	Name string
	// Service and Target say where an anonymous volume is mounted.
	Service, Target string
	// Claim is the name of the PersistentVolumeClaim. SubPath is the directory in it, if not its root.
	Claim, SubPath string
	// External is true if the claim is not among the objects: it has to exist.
	External bool
}

// Bind is a file or a directory of the node that a service mounts.
type Bind struct {
	// Service is the name in the file, Path is absolute.
	Service, Path string
	ReadOnly      bool
}

// Port is a published port.
type Port struct {
	// Service is the name in the file. HostIP is empty for all addresses. Protocol is TCP, UDP or SCTP.
	Service, HostIP, Protocol string
	Port                      int32
}

// Refusal says why a project cannot be converted. It is the fault of the input, so another try is useless.
type Refusal struct {
	// Reasons are lines that say what is wrong, where, and what to do.
	Reasons []string
	// Unset are the variables that need a value.
	Unset []string
}
