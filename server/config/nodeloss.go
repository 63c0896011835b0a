package config

import (
	"cmp"
	"fmt"
	"time"

	"skiff/server/admission/defaulttolerationseconds"
	"skiff/server/controllers/nodelifecycle"
)

const (
	// defaultMonitorGrace is upstream's default.
	defaultMonitorGrace = 40 * time.Second
	// leastMonitorGrace leaves time for four lease renewals, 500 ms apart. Less would fail on slow
	// machines.
	leastMonitorGrace = 2 * time.Second
	mostMonitorGrace  = time.Hour
)

// NodeLoss configures when a node counts as lost, and when its pods are evicted.
type NodeLoss struct {
	// MonitorGrace is how long a node may not report (0 means 40 s). Nodes report four times in
	// this period.
	MonitorGrace time.Duration
	// NotReady and Unreachable are the default toleration seconds of pods for nodes that are not
	// ready or unreachable; nil means 300.
	NotReady, Unreachable *int64
}

// validate fills in defaults and returns all mistakes.
func (n *NodeLoss) validate() (errs []error) {
	n.MonitorGrace = cmp.Or(n.MonitorGrace, defaultMonitorGrace)
	if n.MonitorGrace < leastMonitorGrace || n.MonitorGrace > mostMonitorGrace {
		errs = append(errs, fmt.Errorf("node-monitor-grace-period: %s is not between %s and %s", n.MonitorGrace, leastMonitorGrace, mostMonitorGrace))
	}
	for flag, s := range map[string]*int64{"default-not-ready-toleration-seconds": n.NotReady, "default-unreachable-toleration-seconds": n.Unreachable} {
		if s != nil && *s < 0 {
			errs = append(errs, fmt.Errorf("%s: %d is less than 0", flag, *s))
		}
	}
	return errs
}

// Lifecycle returns the grace periods for nodes. A node that has never reported gets at least a
// minute.
func (n *NodeLoss) Lifecycle() nodelifecycle.Config {
	return nodelifecycle.Config{NodeMonitorGracePeriod: n.MonitorGrace, NodeStartupGracePeriod: max(time.Minute, n.MonitorGrace)}
}

// Tolerations returns the plugin that sets the default tolerations of pods.
func (n *NodeLoss) Tolerations() defaulttolerationseconds.Plugin {
	return defaulttolerationseconds.Plugin{NotReady: n.NotReady, Unreachable: n.Unreachable}
}
