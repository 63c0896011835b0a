package plugins

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"skiff/internal/kube/configfile"
	"skiff/server/admission/eventratelimit"
	"skiff/server/admission/podsecurity"
	"skiff/server/admission/resourcequota"
)

// Options are the user's settings for admission plugins.
type Options struct {
	// Enable lists plugins that are off by default, and Disable plugins that are on.
	Enable, Disable []string
	PodSecurity     podsecurity.Config
	// EventRateLimit is nil for the default limits.
	EventRateLimit *eventratelimit.Configuration
	// LimitedResources can only be used under a quota.
	LimitedResources []resourcequota.LimitedResource
}

// Check returns all mistakes in Enable and Disable, prefixed with their flags.
func (o *Options) Check() (errs []error) {
	var names []string
	for _, r := range table {
		names = append(names, r.name)
	}
	for _, flag := range []struct {
		name string
		list []string
	}{{"enable-admission-plugins", o.Enable}, {"disable-admission-plugins", o.Disable}} {
		for _, name := range flag.list {
			if !slices.ContainsFunc(table, func(r row) bool { return r.isNamed(name) }) {
				errs = append(errs, fmt.Errorf("%s: unknown admission plugin %q, expected one of %s", flag.name, name, strings.Join(names, ", ")))
			}
		}
	}
	for _, r := range table {
		if !r.isIn(o.Disable) {
			continue
		}
		if r.isIn(o.Enable) {
			errs = append(errs, fmt.Errorf("disable-admission-plugins: %s is in enable-admission-plugins as well", r.name))
		}
		if r.mode == alwaysOn {
			errs = append(errs, fmt.Errorf("disable-admission-plugins: %s cannot be disabled, the cluster is not secure without it", r.name))
		}
	}
	return errs
}

func (r *row) isNamed(name string) bool {
	return name == r.name || r.formerly != "" && name == r.formerly
}

func (r *row) isIn(names []string) bool { return slices.ContainsFunc(names, r.isNamed) }

func (o *Options) isOn(r *row) bool {
	return !r.isIn(o.Disable) && (r.mode != offByDefault || r.isIn(o.Enable))
}

// Configurations are the plugins' configurations in an AdmissionConfiguration
// (apiserver.config.k8s.io) by plugin name.
type Configurations map[string]json.RawMessage

// ReadConfigurations reads an AdmissionConfiguration and the files that it refers to.
func ReadConfigurations(file string) (Configurations, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var c struct {
		APIVersion string `json:"apiVersion"`
		Kind       string `json:"kind"`
		Plugins    []struct {
			Name          string          `json:"name"`
			Path          string          `json:"path"`
			Configuration json.RawMessage `json:"configuration"`
		} `json:"plugins"`
	}
	if err := configfile.Unmarshal(text, &c); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	if !strings.HasPrefix(c.APIVersion, "apiserver.config.k8s.io/") || c.Kind != "AdmissionConfiguration" {
		return nil, fmt.Errorf("%s: expected AdmissionConfiguration of apiserver.config.k8s.io/v1, got %s %s", file, c.APIVersion, c.Kind)
	}
	all := Configurations{}
	for _, p := range c.Plugins {
		if all[p.Name] != nil {
			return nil, fmt.Errorf("%s: %s is listed twice", file, p.Name)
		}
		if all[p.Name] = p.Configuration; p.Configuration == nil {
			if all[p.Name], err = readJSON(filepath.Dir(file), p.Path); err != nil {
				return nil, fmt.Errorf("%s: %s: %w", file, p.Name, err)
			}
		}
	}
	return all, nil
}

func readJSON(dir, path string) (json.RawMessage, error) {
	if !filepath.IsAbs(path) {
		path = filepath.Join(dir, path)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return yaml.YAMLToJSON(text)
}

// Configure applies the plugins' configurations and returns all mistakes.
func (o *Options) Configure(all Configurations) (errs []error) {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if slices.Contains(o.Disable, name) {
			errs = append(errs, fmt.Errorf("%s: disable-admission-plugins turns this plugin off, remove one of them", name))
		}
		var err error
		switch name {
		case "PodSecurity":
			o.PodSecurity, err = podsecurity.Parse(all[name])
		case "EventRateLimit":
			o.EventRateLimit, err = eventratelimit.Parse(all[name])
		case "ResourceQuota":
			o.LimitedResources, err = resourcequota.Parse(all[name])
		default:
			err = errors.New("unknown plugin, or one without a configuration")
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", name, err))
		}
	}
	return errs
}
