package rules

import (
	"fmt"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/workload"
	"skiff/internal/protocol/health"
)

// jobs finds Jobs that have failed or keep failing, and CronJobs whose last run has.
func jobs(c *Cluster) {
	restarts := map[types.UID]int32{}
	for _, p := range c.active {
		if owner := metav1.GetControllerOfNoCopy(p); owner != nil && owner.Kind == "Job" {
			for _, s := range slices.Concat(p.Status.InitContainerStatuses, p.Status.ContainerStatuses) {
				restarts[owner.UID] += s.RestartCount
			}
		}
	}
	// latest has the last run of each CronJob whose outcome is in sight.
	latest := map[health.Object]*batchv1.Job{}
	for _, j := range c.Jobs {
		failed, succeeded := jobCondition(j, batchv1.JobFailed), hasSucceeded(j)
		if !succeeded && failed.Type == "" && (j.Status.Failed+restarts[j.UID] < 2 || j.Status.Succeeded > 0) {
			continue
		}
		switch owner := metav1.GetControllerOfNoCopy(j); {
		case owner != nil && owner.Kind == "CronJob":
			key := health.Object{Namespace: j.Namespace, Name: owner.Name}
			if other := latest[key]; other == nil || other.CreationTimestamp.Before(&j.CreationTimestamp) {
				latest[key] = j
			}
		case failed.Type == "" && !succeeded:
			if c.olderThan(patience, j.CreationTimestamp) {
				c.reportWorkload(j, metav1.Time{}, warning.Problem("JobFailed", " keeps failing, and is being retried", jobLogs(j)))
			}
		case !succeeded:
			c.reportWorkload(j, failed.LastTransitionTime, warning.Problem("JobFailed", " has failed", jobLogs(j)+"; delete the Job when you have dealt with it").Quoting(failed.Message))
		}
	}
	for _, cron := range c.CronJobs {
		if !ptr.Deref(cron.Spec.Suspend, false) {
			checkCronJob(c, cron, latest[health.Object{Namespace: cron.Namespace, Name: cron.Name}])
		}
	}
}

func checkCronJob(c *Cluster, cron *batchv1.CronJob, last *batchv1.Job) {
	scheduled, succeeded := ptr.Deref(cron.Status.LastScheduleTime, metav1.Time{}), ptr.Deref(cron.Status.LastSuccessfulTime, metav1.Time{})
	p := critical.Problem("CronJobFailing", " has failed in its last run", "to keep the logs of failed runs, raise failedJobsHistoryLimit and ttlSecondsAfterFinished")
	switch {
	case last != nil && !hasSucceeded(last) && succeeded.Before(&last.CreationTimestamp):
		p.Advice = jobLogs(last)
		c.reportWorkload(cron, last.CreationTimestamp, p.Quoting(jobCondition(last, batchv1.JobFailed).Message))
	case ptr.Deref(cron.Spec.JobTemplate.Spec.TTLSecondsAfterFinished, 1) == 0: // even a success may be gone before it is recorded
	case (last == nil || last.CreationTimestamp.Before(&scheduled)) && len(cron.Status.Active) == 0 && succeeded.Before(&scheduled) && c.olderThan(moment, scheduled):
		c.reportWorkload(cron, scheduled, p)
	default:
		if e := c.Warning(cron); (e.Reason == "FailedCreate" || e.Reason == "MissSchedule") && e.LastTimestamp.After(scheduled.Add(time.Minute)) && succeeded.Before(&e.LastTimestamp) {
			p.Cause, p.Advice = " has not started its last run", describe(workload.Ref(cron))
			c.reportWorkload(cron, e.FirstTimestamp, p.Quoting(e.Message))
		}
	}
}

func hasSucceeded(j *batchv1.Job) bool { return jobCondition(j, batchv1.JobComplete).Type != "" }

func jobCondition(j *batchv1.Job, kind batchv1.JobConditionType) batchv1.JobCondition {
	return first(j.Status.Conditions, func(c batchv1.JobCondition) bool { return c.Type == kind && c.Status == corev1.ConditionTrue })
}

func jobLogs(j *batchv1.Job) string {
	return fmt.Sprintf("skiff kubectl logs -n %s job/%s", j.Namespace, j.Name)
}
