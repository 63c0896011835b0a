// Package podspec validates pod specs and pod templates for pods and all workload kinds,
// and drops the fields of disabled features. Package internal/kube/defaults sets their defaults.
//
// The rules are those of Kubernetes v1.37 with its default feature gates: features that are
// on by default are enabled, and alpha features are disabled. Their fields are dropped from
// requests unless the stored object already uses them. The field paths and messages of
// errors are part of the API and equal upstream's.
//
// A kind that contains a template uses the package like this:
//
//	default:        defaults.PodTemplate(&d.Spec.Template)
//	prepare:        podspec.DropDisabledTemplate(&d.Spec.Template, oldTemplate)
//	validate:       podspec.ValidateTemplate(&d.Spec.Template, path, podspec.OptionsForTemplate(&d.Spec.Template, nil))
//	validateUpdate: podspec.ValidateTemplate(&d.Spec.Template, path, podspec.OptionsForTemplate(&d.Spec.Template, &old.Spec.Template))
//
// Kinds with an immutable template, such as jobs, check it with ValidateTemplateUpdate.
package podspec
