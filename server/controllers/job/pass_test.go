package job

import (
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
)

func TestRebootIsNoFailure(t *testing.T) {
	after := func(reason string, code int32) []corev1.ContainerStatus {
		return []corev1.ContainerStatus{{RestartCount: 1, LastTerminationState: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{Reason: reason, ExitCode: code}}}}
	}
	job := &batchv1.Job{Spec: batchv1.JobSpec{BackoffLimit: new(int32(1))}}
	job.Spec.Template.Spec.RestartPolicy = corev1.RestartPolicyOnFailure
	for reason, want := range map[string]bool{"NodeShutdown": false, "Error": true} {
		pod := &corev1.Pod{Status: corev1.PodStatus{Phase: corev1.PodRunning, InitContainerStatuses: after("Completed", 0), ContainerStatuses: after(reason, 143)}}
		if got := (&syncState{job: job, pods: []*corev1.Pod{pod}}).pastBackoffLimitOnFailure(); got != want {
			t.Errorf("%s: got %t", reason, got)
		}
	}
}
