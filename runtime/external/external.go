// Package external connects a node to a container runtime that the box has installed, such as CRI-O or a distribution's
// containerd, and gives that runtime Skiff's pod network.
//
//	rt, err := external.Open("unix:///run/crio/crio.sock", dataDir, confDir, binDirs)
//	kubelet.Deps{Runtime: rt, Images: rt}
//	err = external.Remove(dataDir)   // when the node no longer uses it
//
// The kubelet asks for the runtime's status regularly. Each of these calls also brings the files in the runtime's CNI
// directories up to date, and adds to the answer what keeps the runtime from working with Skiff.
package external

import (
	"context"
	"errors"
	"slices"
	"sync"

	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/runtime/cri/remote"
)

// Runtime implements cri.Runtime and cri.Images. It is safe for concurrent use.
type Runtime struct {
	*remote.Client
	assumed settings

	mu      sync.Mutex
	network *network
	// answered is true once the runtime has told its version. Until then, failure is the error of the last attempt.
	answered bool
	failure  error
}

// Open returns the runtime at a CRI socket. It does not wait for the socket to appear. The CNI directories are for a runtime
// that does not tell its own.
func Open(endpoint, dataDir, confDir string, binDirs []string) (*Runtime, error) {
	client, err := remote.Dial(endpoint)
	if err != nil {
		return nil, err
	}
	return &Runtime{Client: client, assumed: assume(confDir, binDirs), network: newNetwork(dataDir)}, nil
}

// Version implements cri.Runtime.
func (r *Runtime) Version(ctx context.Context, req *runtimeapi.VersionRequest) (*runtimeapi.VersionResponse, error) {
	resp, err := r.Client.Version(ctx, req)
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.answered {
		r.answered, r.failure = err == nil, err
	}
	return resp, err
}

// Absent returns why the runtime has never answered; nil if it has, or has not been asked.
func (r *Runtime) Absent() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.failure
}

// OtherNetwork returns the file that the runtime uses in place of Skiff's pod network, or "".
func (r *Runtime) OtherNetwork() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.network.other
}

// Installed returns a channel that is closed once this or an earlier process has given the runtime Skiff's pod network.
func (r *Runtime) Installed() <-chan struct{} { return r.network.installed }

var errSystemd = errors.New(`it uses the cgroup driver systemd, and Skiff needs cgroupfs: set SystemdCgroup = false for containerd, ` +
	`or cgroup_manager = "cgroupfs" and conmon_cgroup = "pod" for CRI-O, and restart it`)

// Status implements cri.Runtime.
func (r *Runtime) Status(ctx context.Context, _ *runtimeapi.StatusRequest) (*runtimeapi.StatusResponse, error) {
	resp, err := r.Client.Status(ctx, &runtimeapi.StatusRequest{Verbose: true})
	if err != nil {
		return nil, err
	}
	s := r.settings(ctx, resp.Info["config"])
	if s.systemd {
		fail(resp, runtimeapi.RuntimeReady, "CgroupDriverNotSupported", errSystemd)
	}
	hasNetwork := slices.ContainsFunc(resp.GetStatus().GetConditions(), func(c *runtimeapi.RuntimeCondition) bool {
		return c.Type == runtimeapi.NetworkReady && c.Status
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.network.sync(s, hasNetwork); err != nil {
		fail(resp, runtimeapi.NetworkReady, "NetworkPluginNotReady", err)
	}
	return resp, nil
}

func fail(resp *runtimeapi.StatusResponse, condition, reason string, err error) {
	for _, c := range resp.GetStatus().GetConditions() {
		if c.Type == condition {
			c.Status, c.Reason, c.Message = false, reason, err.Error()
		}
	}
}
