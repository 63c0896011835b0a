package health

import "time"

const (
	// Path returns the part of the Report that the user may see. With ?applications, it includes these. With ?fresh, it
	// also repeats the expensive checks, if the user has the permission ClusterPermission.
	Path = "/skiff/v1/problems"
	// BoxPath is where an agent puts its Box.
	BoxPath = "/skiff/v1/problems/box"
	// ClusterPermission is the path for which users need the verb get to see the problems and the history of the cluster itself.
	ClusterPermission = "/skiff/v1/cluster"
)

// Report is the health of a cluster.
type Report struct {
	// Problems has the worst first.
	Problems []Problem `json:"problems"`
	// Unknown is true if the state of nodes and applications is not known. One of the problems says why.
	Unknown bool `json:"unknown,omitempty"`
	// Cluster is zero for users who may not see it.
	Cluster      Summary       `json:"cluster,omitzero"`
	Applications []Application `json:"applications,omitempty"`
	// Hidden has the IDs of further problems, which are symptoms, or too many.
	Hidden map[string]bool `json:"-"`
}

// Summary counts what is in the cluster. For a node, it only counts that node and its pods.
type Summary struct {
	Nodes            int    `json:"nodes"`
	ReadyNodes       int    `json:"readyNodes"`
	Pods             int    `json:"pods"`
	Servers          int    `json:"servers,omitempty"`
	ReachableServers int    `json:"reachableServers,omitempty"`
	Leader           string `json:"leader,omitempty"`
	// Etcd is set if the state is in an external etcd, so that the servers do not vote.
	Etcd bool `json:"etcd,omitempty"`
	// Backups says which volumes are backed up.
	Backups string `json:"backups,omitempty"`
	// TrashedVolumes is the number of volumes in the trash of all nodes, and TrashBytes the disk space that they take.
	TrashedVolumes int   `json:"trashedVolumes,omitempty"`
	TrashBytes     int64 `json:"trashBytes,omitempty"`
}

// Application is a Helm release, the part of a manifest in one namespace, or else a workload.
type Application struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	// Source is "Helm release", "Manifest", or the kind of the workload.
	Source    string   `json:"source"`
	Workloads []Object `json:"workloads"`
	// Severity is that of its worst problem, "" if it has none.
	Severity Severity `json:"severity,omitempty"`
	// Pods counts those that have not ended.
	Pods      int      `json:"pods"`
	ReadyPods int      `json:"readyPods"`
	URLs      []string `json:"urls,omitempty"`
	Volumes   []Volume `json:"volumes,omitempty"`
}

// Volume is a PersistentVolumeClaim of an application.
type Volume struct {
	Claim string `json:"claim"`
	// Capacity is in bytes, and so is Used, which is measured by the last backup.
	Capacity   int64     `json:"capacity"`
	Used       int64     `json:"used,omitempty"`
	LastBackup time.Time `json:"lastBackup,omitzero"`
}

// Box is what only a server or an agent knows about itself.
type Box struct {
	Version string `json:"version"`
	// Started is when the process started, by the box's clock.
	Started time.Time `json:"started"`
	// Booted is true if it is the first one since the box booted, and Unclean if the one before did not stop in order.
	Booted  bool `json:"booted,omitempty"`
	Unclean bool `json:"unclean,omitempty"`
	// Rebooting is true from the beginning of an orderly shutdown until a few minutes after a boot.
	Rebooting bool      `json:"rebooting,omitempty"`
	Problems  []Problem `json:"problems,omitempty"`
}

// MaxBoxProblems limits Box.Problems.
const MaxBoxProblems = 12

// Result is what a component has found when the problem engine has asked it.
type Result struct {
	// The Objects of Problems are the nodes that they depend on.
	Problems []Problem
	// Summary is zero, except for that of volumes.
	Summary Summary
	// Period is the time until the next run if there are no problems, and nothing changes. Pause is the least time in any case.
	Period, Pause time.Duration
}
