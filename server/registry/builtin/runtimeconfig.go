package builtin

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"skiff/server/registry"
	"skiff/server/registry/coordination"
)

// RuntimeConfig lists the beta resources that are served, as GROUP/VERSION/RESOURCE, in order.
type RuntimeConfig []string

const leaseCandidates = "coordination.k8s.io/v1beta1/leasecandidates"

// betaResources returns everything that a RuntimeConfig can contain.
func betaResources() []string {
	all := []string{leaseCandidates}
	for _, b := range betaVersions() {
		all = append(all, b.key())
	}
	return all
}

// ParseRuntimeConfig reads the values of kube-apiserver's flag --runtime-config, such as
// "api/beta=true" or "resource.k8s.io/v1beta2/resourceslices=false". A key alone means true. The
// most specific key decides.
func ParseRuntimeConfig(values []string) (RuntimeConfig, error) {
	known, set := betaResources(), map[string]bool{}
	for _, value := range values {
		key, text, _ := strings.Cut(strings.TrimSpace(value), "=")
		on, err := strconv.ParseBool(text)
		if text == "" {
			on = true
		} else if err != nil {
			return nil, fmt.Errorf("%q: the value must be true or false", value)
		}
		if err := checkKey(key, on, known); err != nil {
			return nil, fmt.Errorf("%q: %w", value, err)
		}
		set[key] = on
	}
	var c RuntimeConfig
	for _, resource := range known {
		on := false
		for _, key := range []string{"api/all", "api/beta", resource[:strings.LastIndex(resource, "/")], resource} {
			if value, ok := set[key]; ok {
				on = value
			}
		}
		if on {
			c = append(c, resource)
		}
	}
	slices.Sort(c)
	return c, nil
}

// checkKey rejects settings that would not have their effect.
func checkKey(key string, on bool, betas []string) error {
	matches := func(resource string) bool {
		return resource == key || strings.Contains(key, "/") && strings.HasPrefix(resource, key+"/")
	}
	if key == "api/beta" || slices.ContainsFunc(betas, matches) {
		return nil
	}
	always := key == "api/all" || key == "api/ga" || key == "api/v1" || key == "v1"
	for _, r := range Resources(Deps{}) {
		for _, v := range r.Versions {
			always = always || matches(r.Group+"/"+v.Name+"/"+r.Plural)
		}
	}
	switch {
	case always && !on:
		return errors.New("stable APIs cannot be turned off, because the server's own components use them")
	case !always && on:
		return errors.New("this API is unknown or not implemented, see docs/reference/beta-apis.md")
	}
	return nil
}

// LeaseCandidates reports whether lease candidates are served, and with them coordinated leader election.
func (c RuntimeConfig) LeaseCandidates() bool { return slices.Contains(c, leaseCandidates) }

// addTo adds the beta resources and versions to the stable ones.
func (c RuntimeConfig) addTo(table []*registry.Resource) []*registry.Resource {
	if len(c) == 0 {
		return table
	}
	for _, b := range betaVersions() {
		if slices.Contains(c, b.key()) {
			r := table[slices.IndexFunc(table, func(r *registry.Resource) bool { return r.Group == b.group && r.Plural == b.plural })]
			r.Versions = append(r.Versions, b.version(r))
		}
	}
	if c.LeaseCandidates() {
		table = append(table, coordination.LeaseCandidates())
	}
	return table
}
