package dra

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	corev1 "k8s.io/api/core/v1"
	healthpb "k8s.io/kubelet/pkg/apis/dra-health/v1"
	"k8s.io/utils/ptr"
)

func reportOf(name string, h healthpb.HealthStatus, message string, timeout int64) *healthpb.DeviceHealth {
	return &healthpb.DeviceHealth{Device: &healthpb.DeviceIdentifier{PoolName: "box", DeviceName: name}, Health: h, Message: message, HealthCheckTimeoutSeconds: timeout}
}

func TestHealth(t *testing.T) {
	for _, old := range []bool{false, true} {
		n, pod := newNode(t, allocated("x", "gpu")), podWith("one", "x")
		pod.Spec.Containers[0].Resources.Claims[0].Request = "b"
		gpu := n.plugin("gpu", "gpu", old)
		n.want(n.Prepare(t.Context(), pod), "")
		await := func(want string) {
			for {
				s := n.Health("one", "main")
				if h := s[0].Resources; len(s) == 1 && len(h) == 1 && fmt.Sprint(s[0].Name, " ", h[0].ResourceID, " ", h[0].Health, " ", ptr.Deref(h[0].Message, "-")) == want {
					return
				}
				<-n.healthChanged
			}
		}
		await("claim:x/b gpu=x-b Unknown -")
		gpu.reports <- reportOf("x-b", healthpb.HealthStatus_UNHEALTHY, "too hot", 3600)
		await("claim:x/b gpu=x-b Unhealthy too hot")
		gpu.reports <- reportOf("x-b", healthpb.HealthStatus_HEALTHY, "", 3600)
		await("claim:x/b gpu=x-b Healthy -")
		gpu.server.Stop()
		await("claim:x/b gpu=x-b Unknown -")
	}
}

func TestReportsExpire(t *testing.T) {
	var r reports
	now := time.Now()
	for name, timeout := range map[string]int64{"default": 0, "negative": -1, "long": 60, "endless": math.MaxInt64} {
		r.add(reportOf(name, healthpb.HealthStatus_HEALTHY, "", timeout), now)
	}
	for _, left := range []int{4, 2, 1, 0} {
		next := r.expire(now)
		if len(r.devices) != left {
			t.Fatalf("got %v, want %d reports", r.devices, left)
		}
		now = now.Add(next)
	}
	if r.size != 0 {
		t.Errorf("no reports take %d bytes", r.size)
	}
}

func TestReportsAreLimited(t *testing.T) {
	var r reports
	for i := range 10_000 {
		r.add(reportOf(fmt.Sprint(i), healthpb.HealthStatus_HEALTHY, strings.Repeat("é", 1000), 0), time.Now())
	}
	message := r.devices[deviceID{"box", "0"}].message
	if len(r.devices)*len(message) > maxReports || len(message) > corev1.ResourceHealthMessageMaxLength || !utf8.ValidString(message) || !strings.HasSuffix(message, "é...") {
		t.Errorf("%d reports with the message %q", len(r.devices), message)
	}
}
