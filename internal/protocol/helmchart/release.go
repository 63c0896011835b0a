package helmchart

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/intstr"
)

// DefaultTimeout is that of Helm.
const DefaultTimeout = 5 * time.Minute

// Release is what a HelmChart, its HelmChartConfig and the objects that they name specify together.
type Release struct {
	Name, Namespace string
	Source          Source
	// Values are merged in their order. Set overrides them.
	Values []Values
	Set    map[string]intstr.IntOrString

	FailurePolicy, ServerSide, Driver              string
	ForceConflicts, TakeOwnership, CreateNamespace bool
	Timeout                                        time.Duration
	// DeleteHooks is that of the last Revision. No other hooks run when the release is uninstalled.
	DeleteHooks string
	// HasWorked is set if a revision was deployed, whatever Helm's records say. TrustTenants is TrustAnnotation.
	HasWorked, TrustTenants bool
}

// Source says where the archive of a chart is, and how to get it.
type Source struct {
	Chart, Repo, Version string
	// Content is the archive in base64.
	Content string

	Username, Password string
	// Certificate, Key and CA are in PEM, DockerConfig is the content of a config.json.
	Certificate, Key, CA, DockerConfig   []byte
	PassCredentials, Insecure, PlainHTTP bool
}

// Values is a YAML file with values.
type Values struct {
	// From names the field or the Secret, for errors.
	From          string
	YAML          []byte
	IgnoreUpdates bool
}

// Objects returns the data of a "Secret" or a "ConfigMap" in the namespace of a chart, or ErrMissing.
type Objects func(kind, name string) (map[string][]byte, error)

// ErrMissing means that an object does not exist.
var ErrMissing = errors.New("does not exist")

// NewTarget returns a Release that is only complete enough to be uninstalled.
func NewTarget(c *Chart) *Release {
	r := &Release{Name: c.Name, Namespace: c.ReleaseNamespace(), Driver: cmp.Or(c.Spec.Driver, "secret"), Timeout: DefaultTimeout}
	r.TakeOwnership, r.TrustTenants = c.Spec.TakeOwnership, TrustsTenants(c)
	if timeout, err := time.ParseDuration(c.Spec.Timeout); err == nil && timeout > 0 {
		r.Timeout = min(timeout, 24*time.Hour)
	}
	if known := c.Status.Release; known != nil {
		r.DeleteHooks, r.HasWorked = known.DeleteHooks, known.Namespace == r.Namespace
	}
	return r
}

// NewRelease returns the release of a chart, without what ReadCredentials adds. overrides is the spec
// of its HelmChartConfig. Errors say what to change.
func NewRelease(c *Chart, overrides Settings, objects Objects) (*Release, error) {
	s := &c.Spec
	if err := s.check(); err != nil {
		return nil, err
	}
	r := NewTarget(c)
	r.Source = Source{
		Chart: s.Chart, Repo: s.Repo, Version: s.Version, Content: s.ChartContent,
		CA: []byte(s.RepoCA), PassCredentials: s.AuthPassCredentials, Insecure: s.InsecureSkipTLSVerify, PlainHTTP: s.PlainHTTP,
	}
	r.Set, r.CreateNamespace = s.Set, s.CreateNamespace
	r.FailurePolicy = cmp.Or(overrides.FailurePolicy, s.FailurePolicy)
	r.ServerSide = cmp.Or(overrides.ServerSide, s.ServerSide, "auto")
	r.ForceConflicts = *cmp.Or(overrides.ForceConflicts, s.ForceConflicts, new(true))
	if err := r.addValues("HelmChart", s.Settings, objects); err != nil {
		return nil, err
	}
	return r, r.addValues("HelmChartConfig", overrides, objects)
}

func (s *Spec) check() error {
	switch timeout, err := time.ParseDuration(cmp.Or(s.Timeout, "1s")); {
	case s.Chart == "" && s.ChartContent == "":
		return errors.New("set spec.chart or spec.chartContent")
	case s.HelmVersion != "" && s.HelmVersion != "v3":
		return fmt.Errorf("spec.helmVersion: %q is not supported, remove the field", s.HelmVersion)
	case err != nil || timeout < 0:
		return fmt.Errorf("spec.timeout: %q is not a duration, write one like 10m", s.Timeout)
	}
	return nil
}

func (r *Release) addValues(kind string, s Settings, objects Objects) error {
	if s.ValuesContent != "" {
		r.Values = append(r.Values, Values{From: "spec.valuesContent of the " + kind, YAML: []byte(s.ValuesContent)})
	}
	if s.Values != nil {
		text, _ := json.Marshal(s.Values) // it was decoded from JSON
		r.Values = append(r.Values, Values{From: "spec.values of the " + kind, YAML: text})
	}
	for _, secret := range s.ValuesSecrets {
		if len(secret.Keys) == 0 {
			continue
		}
		data, err := objects("Secret", secret.Name)
		if err != nil && !(secret.IgnoreUpdates && errors.Is(err, ErrMissing)) {
			return fmt.Errorf("spec.valuesSecrets of the %s: Secret %s: %w", kind, secret.Name, err)
		}
		for _, key := range secret.Keys {
			if text, ok := data[key]; ok {
				r.Values = append(r.Values, Values{fmt.Sprintf("key %s of the Secret %s", key, secret.Name), text, secret.IgnoreUpdates})
			} else if !secret.IgnoreUpdates {
				return fmt.Errorf("spec.valuesSecrets of the %s: Secret %s: the key %s %w", kind, secret.Name, key, ErrMissing)
			}
		}
	}
	return nil
}

// ReadCredentials adds what is only needed to download the chart.
func (s *Source) ReadCredentials(spec *Spec, objects Objects) error {
	var errs []error
	read := func(field, kind string, ref Reference) (data map[string][]byte) {
		if ref.Name == "" {
			return nil
		}
		data, err := objects(kind, ref.Name)
		if err != nil {
			errs = append(errs, fmt.Errorf("spec.%s: %s %s: %w", field, kind, ref.Name, err))
		}
		return data
	}
	auth := read("authSecret", "Secret", spec.AuthSecret)
	s.Username, s.Password, s.Certificate, s.Key = string(auth["username"]), string(auth["password"]), auth["tls.crt"], auth["tls.key"]
	docker := read("dockerRegistrySecret", "Secret", spec.DockerRegistrySecret)
	if s.DockerConfig = docker[".dockerconfigjson"]; len(docker) > 0 && s.DockerConfig == nil {
		errs = append(errs, errors.New("spec.dockerRegistrySecret: the Secret has no key .dockerconfigjson; name one with a username and a password in spec.authSecret instead"))
	}
	authorities := read("repoCAConfigMap", "ConfigMap", spec.RepoCAConfigMap)
	for _, key := range slices.Sorted(maps.Keys(authorities)) {
		s.CA = slices.Concat(s.CA, []byte("\n"), authorities[key])
	}
	return errors.Join(errs...)
}

// Hash identifies the settings whose change requires an upgrade. It is a valid value of a label.
func (r *Release) Hash() string {
	var values [][]byte
	for _, v := range r.Values {
		if !v.IgnoreUpdates {
			values = append(values, v.YAML)
		}
	}
	s := &r.Source
	text, _ := json.Marshal([]any{s.Chart, s.Repo, s.Version, s.Content, values, r.Set, r.ServerSide, r.ForceConflicts, r.TakeOwnership}) // plain data
	return fmt.Sprintf("%.16x", sha256.Sum256(text))
}
