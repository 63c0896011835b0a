package batch

import (
	"cmp"
	"context"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/defaults"
	"skiff/server/registry"
	"skiff/server/registry/podspec"
	"skiff/server/registry/table"
)

// CronJobs returns the resource cronjobs.
func CronJobs() *registry.Resource {
	return &registry.Resource{
		Group: Group, Plural: "cronjobs", Singular: "cronjob", Kind: "CronJob", Namespaced: true,
		ShortNames: []string{"cj"}, Categories: []string{"all"},
		Versions: []registry.Version{{Name: "v1", New: registry.New[batchv1.CronJob](), NewList: registry.New[batchv1.CronJobList]()}},
		Strategy: registry.Strategy{
			Default: registry.Default(defaultCronJob),
			PrepareCreate: registry.Prepare(func(_ context.Context, c *batchv1.CronJob) {
				c.Status = batchv1.CronJobStatus{}
				dropDisabled(&c.Spec.JobTemplate.Spec, nil)
			}),
			PrepareUpdate: registry.PrepareUpdate(func(_ context.Context, c, old *batchv1.CronJob) {
				c.Status = old.Status
				dropDisabled(&c.Spec.JobTemplate.Spec, &old.Spec.JobTemplate.Spec)
			}),
			Generation:               true,
			Validate:                 registry.Validate(validateCronJob),
			ValidateUpdate:           registry.ValidateUpdate(validateCronJobUpdate),
			Warnings:                 cronJobWarnings,
			AllowUnconditionalUpdate: true,
		},
		Columns: cronJobColumns(),
		Cells:   registry.Cells(cronJobCells),
		Subresources: []registry.Subresource{{Name: "status", Update: &registry.Strategy{
			Default:                  registry.Default(defaultCronJob),
			PrepareUpdate:            registry.PrepareUpdate(func(_ context.Context, c, old *batchv1.CronJob) { c.Spec = old.Spec }),
			AllowUnconditionalUpdate: true,
		}}},
	}
}

func defaultCronJob(c *batchv1.CronJob) {
	// Most defaults of the job template are set when a job is created from it, but clients
	// expect those of the pod template here.
	defaults.PodTemplate(&c.Spec.JobTemplate.Spec.Template)
	defaultFailurePolicy(c.Spec.JobTemplate.Spec.PodFailurePolicy)
	c.Spec.ConcurrencyPolicy = cmp.Or(c.Spec.ConcurrencyPolicy, batchv1.AllowConcurrent)
	defaults.Set(&c.Spec.Suspend, false)
	defaults.Set(&c.Spec.SuccessfulJobsHistoryLimit, 3)
	defaults.Set(&c.Spec.FailedJobsHistoryLimit, 1)
}

func cronJobWarnings(_ context.Context, obj, old registry.Object) []string {
	c := obj.(*batchv1.CronJob)
	spec := field.NewPath("spec", "jobTemplate", "spec")
	if old == nil {
		return append(podspec.NameWarnings(c.Name), jobSpecWarnings(&c.Spec.JobTemplate.Spec, spec)...)
	}
	var warnings []string
	if c.Generation != old.GetGeneration() {
		warnings = jobSpecWarnings(&c.Spec.JobTemplate.Spec, spec)
	}
	if strings.Contains(c.Spec.Schedule, "TZ") {
		warnings = append(warnings, "cannot use TZ or CRON_TZ in spec.spec.schedule, use timeZone instead, see https://kubernetes.io/docs/concepts/workloads/controllers/cron-jobs/ for more details")
	}
	return warnings
}

func cronJobColumns() []table.Column {
	return append([]table.Column{
		table.Name(),
		table.String("Schedule", batchv1.CronJobSpec{}.SwaggerDoc()["schedule"]),
		table.String("Timezone", batchv1.CronJobSpec{}.SwaggerDoc()["timeZone"]),
		table.Boolean("Suspend", batchv1.CronJobSpec{}.SwaggerDoc()["suspend"]),
		table.Integer("Active", batchv1.CronJobStatus{}.SwaggerDoc()["active"]),
		table.String("Last Schedule", batchv1.CronJobStatus{}.SwaggerDoc()["lastScheduleTime"]),
		table.Age(),
	}, append(table.ContainersWide(), table.Wide("Selector", batchv1.JobSpec{}.SwaggerDoc()["selector"]))...)
}

func cronJobCells(c *batchv1.CronJob) []any {
	last := "<none>"
	if t := c.Status.LastScheduleTime; t != nil {
		last = table.Since(*t)
	}
	job := &c.Spec.JobTemplate.Spec
	names, images := table.Containers(job.Template.Spec.Containers)
	return []any{
		c.Name, c.Spec.Schedule, ptr.Deref(c.Spec.TimeZone, "<none>"), table.Bool(c.Spec.Suspend),
		int64(len(c.Status.Active)), last, table.Since(c.CreationTimestamp),
		names, images, metav1.FormatLabelSelector(job.Selector),
	}
}
