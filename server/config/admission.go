package config

import (
	"errors"
	"fmt"
	"slices"

	"skiff/server/admission/plugins"
	"skiff/server/admission/podsecurity"
)

// Admission selects and configures the admission plugins.
type Admission struct {
	// Enable and Disable list plugins by their upstream names.
	Enable, Disable []string
	// File is the path of an AdmissionConfiguration; "" means none.
	File string
	// PodSecurity is the default Pod Security Standard for namespaces without a label:
	// "privileged", "baseline" or "restricted". "" leaves it to File.
	PodSecurity string

	// configurations is the content of File.
	configurations plugins.Configurations
	options        plugins.Options
}

// validate reads File and returns all mistakes.
func (a *Admission) validate() (errs []error) {
	if a.File != "" {
		var err error
		if a.configurations, err = plugins.ReadConfigurations(a.File); err != nil {
			return []error{fmt.Errorf("admission-control-config-file: %w", err)}
		}
	}
	return a.complete()
}

// complete fills in options.
func (a *Admission) complete() (errs []error) {
	a.options = plugins.Options{Enable: a.Enable, Disable: a.Disable}
	errs = append(errs, a.options.Check()...)
	for _, err := range a.options.Configure(a.configurations) {
		errs = append(errs, fmt.Errorf("admission-control-config-file: %w", err))
	}
	if a.PodSecurity == "" {
		return errs
	}
	if _, ok := a.configurations["PodSecurity"]; ok {
		errs = append(errs, errors.New("pod-security: admission-control-config-file also configures PodSecurity, remove one of them"))
	}
	if slices.Contains(a.Disable, "PodSecurity") {
		errs = append(errs, errors.New("pod-security: disable-admission-plugins turns off PodSecurity, remove one of them"))
	}
	var err error
	if a.options.PodSecurity, err = podsecurity.Enforce(a.PodSecurity); err != nil {
		errs = append(errs, fmt.Errorf("pod-security: %w", err))
	}
	return errs
}

// Options returns the options of the plugins. The configuration must have been validated.
func (a *Admission) Options() plugins.Options { return a.options }
