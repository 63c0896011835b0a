// Package fake is an in-memory container runtime for tests. It follows the rules of the CRI (order
// of calls, states, events, errors), and interprets simple scripts instead of running processes.
//
//	rt := fake.New(fake.Options{Images: []string{"busybox"}})
//	kubelet.Deps{Runtime: rt, Images: rt}
//
// A container's command determines its behavior; see script.go. Tests control containers from
// outside with Exit and KillSandbox, inject errors with Fail, and check calls with Calls.
package fake

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
	"k8s.io/cri-streaming/pkg/streaming"
)

// Options configure a Runtime.
type Options struct {
	// Images are the names of images that are present from the start. The tag is optional.
	Images []string
	// Registry lists the images that can be pulled.
	Registry []string
	// PullDelay is how long a pull takes.
	PullDelay time.Duration
	// Handlers and Features are returned by Status.
	Handlers []*runtimeapi.RuntimeHandler
	Features *runtimeapi.RuntimeFeatures
	// NoNetwork is the initial problem of the network, see SetNetwork.
	NoNetwork string
}

// Runtime is the fake. It implements cri.Runtime and cri.Images.
type Runtime struct {
	opts Options

	mu         sync.Mutex
	next       int
	sandboxes  map[string]*sandbox
	containers map[string]*container
	images     map[string]*runtimeapi.Image
	fails      map[string][]error
	calls      []string
	watchers   map[int]*watcher
	noNetwork  string

	streamOnce sync.Once
	stream     streaming.Server
	serving    *http.Server
	processes  sync.WaitGroup
	streamErr  error
}

type sandbox struct {
	id     string
	config *runtimeapi.PodSandboxConfig
	state  runtimeapi.PodSandboxState
	ip     string
	// handler is the requested runtime handler.
	handler string
	created int64
}

type container struct {
	id, sandbox string
	config      *runtimeapi.ContainerConfig
	imageID     string
	state       runtimeapi.ContainerState
	created     int64
	started     int64
	finished    int64
	exitCode    int32
	reason      string
	message     string
	logPath     string
	resources   *runtimeapi.LinuxContainerResources
	proc        *process
}

// New returns a runtime without sandboxes.
func New(opts Options) *Runtime {
	r := &Runtime{
		opts:       opts,
		sandboxes:  map[string]*sandbox{},
		containers: map[string]*container{},
		images:     map[string]*runtimeapi.Image{},
		fails:      map[string][]error{},
		watchers:   map[int]*watcher{},
		noNetwork:  opts.NoNetwork,
	}
	for _, name := range opts.Images {
		r.addImage(name)
	}
	return r
}

// Fail makes the next call of a method, such as "StartContainer", return err. Errors of several
// calls of Fail are queued.
func (r *Runtime) Fail(method string, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.fails[method] = append(r.fails[method], err)
}

// SetNetwork sets the problem of the network that Status reports. "" means that the network is
// ready.
func (r *Runtime) SetNetwork(problem string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.noNetwork = problem
}

// Calls returns the state-changing calls since the last call of Calls, such as "StartContainer
// ns/pod/name".
func (r *Runtime) Calls() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	calls := r.calls
	r.calls = nil
	return calls
}

// Exit makes a running container exit with a code, and reports whether there was such a container.
// reason is the reason in the container's status, such as "Error" or "OOMKilled"; "" means the
// default for the code.
func (r *Runtime) Exit(namespace, pod, name string, code int32, reason string) bool {
	return r.withRunning(namespace, pod, name, func(c *container) { r.exitLocked(c, code, reason, "") })
}

// LoseState makes the state of a running container unknown until it is stopped, as if the runtime had
// failed to clean up after it. It reports whether there was such a container.
func (r *Runtime) LoseState(namespace, pod, name string) bool {
	return r.withRunning(namespace, pod, name, func(c *container) {
		r.exitLocked(c, 255, "Unknown", "")
		c.state = runtimeapi.ContainerState_CONTAINER_UNKNOWN
	})
}

// LoseStart ends a running container, and makes the runtime report it as created, as containerd does after a power cut
// that closely follows the start.
func (r *Runtime) LoseStart(namespace, pod, name string) bool {
	return r.withRunning(namespace, pod, name, func(c *container) {
		r.exitLocked(c, 0, "", "")
		c.state, c.started, c.finished = runtimeapi.ContainerState_CONTAINER_CREATED, 0, 0
	})
}

func (r *Runtime) withRunning(namespace, pod, name string, change func(*container)) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range r.containers {
		s := r.sandboxes[c.sandbox]
		if c.state == running && c.config.Metadata.Name == name &&
			s != nil && s.config.Metadata.Name == pod && s.config.Metadata.Namespace == namespace {
			change(c)
			return true
		}
	}
	return false
}

// KillSandbox kills a pod's sandbox and its containers. It reports whether it found the sandbox.
func (r *Runtime) KillSandbox(namespace, pod string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range r.sandboxes {
		if s.config.Metadata.Name == pod && s.config.Metadata.Namespace == namespace && s.state == runtimeapi.PodSandboxState_SANDBOX_READY {
			r.stopSandboxLocked(s, 137)
			return true
		}
	}
	return false
}

// LoseAddress removes a pod's address while its containers keep running, as if its network
// namespace had vanished. It reports whether it found the sandbox.
func (r *Runtime) LoseAddress(namespace, pod string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range r.sandboxes {
		if s.config.Metadata.Name == pod && s.config.Metadata.Namespace == namespace && s.state == runtimeapi.PodSandboxState_SANDBOX_READY {
			s.ip = ""
			return true
		}
	}
	return false
}

// begin records a call and returns the error that Fail has queued for it, if any.
func (r *Runtime) begin(method, subject string) error {
	if subject != "" {
		r.calls = append(r.calls, method+" "+subject)
	}
	if queue := r.fails[method]; len(queue) > 0 {
		r.fails[method] = queue[1:]
		return queue[0]
	}
	return nil
}

func (r *Runtime) newID() string {
	r.next++
	return fmt.Sprintf("%064x", r.next)
}

func (s *sandbox) String() string {
	return s.config.Metadata.Namespace + "/" + s.config.Metadata.Name
}

// subject returns a container's name for Calls.
func (r *Runtime) subject(c *container) string {
	pod := "?"
	if s := r.sandboxes[c.sandbox]; s != nil {
		pod = s.String()
	}
	return pod + "/" + c.config.Metadata.Name
}

// match reports whether labels contain all labels of the selector.
func match(labels, selector map[string]string) bool {
	for k, v := range selector {
		if labels[k] != v {
			return false
		}
	}
	return true
}

// normalize appends the tag "latest" to an image name that has neither a tag nor a digest.
func normalize(name string) string {
	if strings.Contains(name, "@") || strings.Contains(name[strings.LastIndex(name, "/")+1:], ":") {
		return name
	}
	return name + ":latest"
}
