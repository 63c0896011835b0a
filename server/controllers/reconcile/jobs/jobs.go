// Package jobs contains common code for controllers that handle jobs.
package jobs

import (
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
)

// FinishedCondition returns the Complete or Failed condition of a finished job, nil if the job is
// not finished.
func FinishedCondition(j *batchv1.Job) *batchv1.JobCondition {
	for i := range j.Status.Conditions {
		c := &j.Status.Conditions[i]
		if (c.Type == batchv1.JobComplete || c.Type == batchv1.JobFailed) && c.Status == corev1.ConditionTrue {
			return c
		}
	}
	return nil
}

// IsFinished reports whether a job is finished.
func IsFinished(j *batchv1.Job) bool { return FinishedCondition(j) != nil }
