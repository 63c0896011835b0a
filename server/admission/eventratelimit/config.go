package eventratelimit

import (
	"errors"
	"fmt"

	"skiff/internal/kube/configfile"
)

// Type is the scope of a limit.
type Type string

// The types have upstream's names.
const (
	Server          Type = "Server"
	Namespace       Type = "Namespace"
	User            Type = "User"
	SourceAndObject Type = "SourceAndObject"
)

// Configuration is upstream's configuration, eventratelimit.admission.k8s.io/v1alpha1, whose types
// are not published.
type Configuration struct {
	APIVersion string  `json:"apiVersion"`
	Kind       string  `json:"kind"`
	Limits     []Limit `json:"limits"`
}

// Limit is a rate limit.
type Limit struct {
	Type Type `json:"type"`
	// QPS is the sustained number of events per second, and Burst the maximum number at once.
	QPS   int32 `json:"qps"`
	Burst int32 `json:"burst"`
	// CacheSize is the maximum number of namespaces, users etc. that are counted separately; 0
	// means 4096.
	CacheSize int32 `json:"cacheSize,omitempty"`
}

// defaults allow an operator to write events about a thousand objects at once. Events live for an
// hour, so a namespace has at most about 40,000 of them.
var defaults = Configuration{Limits: []Limit{
	{Type: Namespace, QPS: 10, Burst: 1000},
	{Type: User, QPS: 20, Burst: 2000},
}}

// Parse parses a Configuration and returns all mistakes.
func Parse(text []byte) (*Configuration, error) {
	var c Configuration
	if err := configfile.Unmarshal(text, &c); err != nil {
		return nil, err
	}
	if c.APIVersion != "eventratelimit.admission.k8s.io/v1alpha1" || c.Kind != "Configuration" {
		return nil, fmt.Errorf("expected Configuration of eventratelimit.admission.k8s.io/v1alpha1, got %s %s", c.APIVersion, c.Kind)
	}
	var errs []error
	if len(c.Limits) == 0 {
		errs = append(errs, errors.New("limits: must not be empty"))
	}
	for i, l := range c.Limits {
		switch l.Type {
		case Server, Namespace, User, SourceAndObject:
		default:
			errs = append(errs, fmt.Errorf("limits[%d].type: unknown type %q, expected Server, Namespace, User or SourceAndObject", i, l.Type))
		}
		if l.QPS <= 0 || l.Burst <= 0 || l.CacheSize < 0 {
			errs = append(errs, fmt.Errorf("limits[%d]: qps and burst must be positive, and cacheSize not negative", i))
		}
	}
	return &c, errors.Join(errs...)
}
