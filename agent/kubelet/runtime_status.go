package kubelet

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/component-helpers/nodedeclaredfeatures"
	"k8s.io/component-helpers/nodedeclaredfeatures/types"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/agent/kubelet/container"
	"skiff/internal/chans"
	"skiff/internal/kube/featuregate"
	"skiff/runtime/cri"
)

// runtimeMonitor monitors the state of the container runtime. It is safe for concurrent use, except
// for waitForRuntime.
type runtimeMonitor struct {
	runtime cri.Runtime
	log     *slog.Logger
	// changed is called if check detects a changed status.
	changed func()
	// name is set by waitForRuntime.
	name string
	// version is asked for again after the runtime was down, because it may have been upgraded.
	version atomic.Pointer[string]
	last    atomic.Pointer[runtimeStatus]
}

// runtimeStatus is the last reported status of the runtime. It is immutable.
type runtimeStatus struct {
	// down is why no pod can run, nil if pods can run. network is why only pods on the host network
	// can run, nil if all can.
	down, network error
	// hasWorked is true once down has been nil. The pods' containers are known from then on.
	hasWorked bool
	features  *corev1.NodeFeatures
	handlers  []corev1.NodeRuntimeHandler
}

var errRuntimeNotChecked = errors.New("container runtime status check may not have completed yet")

func newRuntimeMonitor(runtime cri.Runtime, log *slog.Logger) *runtimeMonitor {
	m := &runtimeMonitor{runtime: runtime, log: log}
	m.version.Store(new(string))
	m.last.Store(&runtimeStatus{down: errRuntimeNotChecked})
	return m
}

// waitForRuntime waits until the runtime responds. It returns an error only if ctx is canceled.
func (r *runtimeMonitor) waitForRuntime(ctx context.Context) error {
	warnings := rate.Sometimes{Interval: time.Minute}
	for delay := 10 * time.Millisecond; ; delay = min(2*delay, 5*time.Second) {
		v, err := r.runtime.Version(ctx, &runtimeapi.VersionRequest{Version: "v1"})
		if err == nil {
			r.name = v.RuntimeName
			r.version.Store(&v.RuntimeVersion)
			return nil
		}
		if delay == 5*time.Second {
			warnings.Do(func() { r.log.Warn("the container runtime is not responding", "err", err) })
		}
		if !chans.Sleep(ctx, delay) {
			return ctx.Err()
		}
	}
}

// status returns the status as of the last refresh.
func (r *runtimeMonitor) status() *runtimeStatus { return r.last.Load() }

// refresh gets the status of the runtime and its network, and reports whether it has changed.
func (r *runtimeMonitor) refresh(ctx context.Context) (changed bool) {
	resp, err := r.runtime.Status(ctx, &runtimeapi.StatusRequest{})
	old := r.status()
	status := &runtimeStatus{features: old.features, handlers: old.handlers}
	if err != nil {
		status.down = errors.New("container runtime is down: " + err.Error())
	} else {
		status.down = conditionError(resp, runtimeapi.RuntimeReady, "container runtime is down")
		status.network = conditionError(resp, runtimeapi.NetworkReady, "container runtime network not ready")
		status.features, status.handlers = nodeFeatures(resp), runtimeHandlers(resp)
	}
	if old.down != nil && status.down == nil && !errors.Is(old.down, errRuntimeNotChecked) {
		if v, err := r.runtime.Version(ctx, &runtimeapi.VersionRequest{Version: "v1"}); err == nil {
			r.version.Store(&v.RuntimeVersion)
		}
	}
	status.hasWorked = old.hasWorked || status.down == nil
	r.last.Store(status)
	return !sameError(old.down, status.down) || !sameError(old.network, status.network) || !equality.Semantic.DeepEqual(old.features, status.features) ||
		!equality.Semantic.DeepEqual(old.handlers, status.handlers)
}

// check is like refresh, but passes a change on to the node's status.
func (r *runtimeMonitor) check(ctx context.Context) {
	if r.refresh(ctx) {
		r.changed()
	}
}

func sameError(a, b error) bool {
	return a == nil && b == nil || a != nil && b != nil && a.Error() == b.Error()
}

// conditionError returns why a condition of the runtime is not true, nil if it is.
func conditionError(resp *runtimeapi.StatusResponse, kind, text string) error {
	for _, c := range resp.GetStatus().GetConditions() {
		if c.Type == kind && !c.Status {
			return errors.New(text + ": " + kind + "=false reason:" + c.Reason + " message:" + c.Message)
		}
	}
	return nil
}

func nodeFeatures(resp *runtimeapi.StatusResponse) *corev1.NodeFeatures {
	if resp.Features == nil {
		return nil
	}
	return &corev1.NodeFeatures{SupplementalGroupsPolicy: &resp.Features.SupplementalGroupsPolicy}
}

func runtimeHandlers(resp *runtimeapi.StatusResponse) []corev1.NodeRuntimeHandler {
	var out []corev1.NodeRuntimeHandler
	for _, h := range resp.RuntimeHandlers {
		recursive, users := h.GetFeatures().GetRecursiveReadOnlyMounts(), h.GetFeatures().GetUserNamespaces()
		out = append(out, corev1.NodeRuntimeHandler{Name: h.Name, Features: &corev1.NodeRuntimeHandlerFeatures{
			RecursiveReadOnlyMounts: &recursive, UserNamespaces: &users,
		}})
	}
	slices.SortFunc(out, func(a, b corev1.NodeRuntimeHandler) int { return cmp.Compare(a.Name, b.Name) })
	return out
}

// networkReady returns why pods cannot have a network yet, nil if they can. As long as they cannot,
// each call checks the runtime again.
func (r *runtimeMonitor) networkReady() error {
	if s := r.status(); s.down == nil && s.network == nil {
		return nil
	}
	r.check(context.Background())
	s := r.status()
	return errors.Join(s.down, s.network)
}

// features returns the features of a runtime handler.
func (r *runtimeMonitor) features(handler string) container.Features {
	s := r.status()
	out := container.Features{MergesGroups: s.features == nil || !*s.features.SupplementalGroupsPolicy}
	for _, h := range s.handlers {
		if h.Name == handler {
			out.RecursiveReadOnly, out.UserNamespaces = *h.Features.RecursiveReadOnlyMounts, *h.Features.UserNamespaces
		}
	}
	return out
}

// declaredFeatures returns the node features that pods may require (KEP-5328).
func declaredFeatures() []string {
	return nodedeclaredfeatures.DefaultFramework.DiscoverNodeFeatures(&types.NodeConfiguration{FeatureGates: featuregate.Gates{}})
}
