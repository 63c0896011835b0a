package volumedata

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/apimachinery/pkg/util/validation"

	"skiff/internal/protocol/volumeapi"
)

// Prefix comes before the name of a setting in the annotations of a claim. The parameters of a class have none.
const Prefix = "skiff/"

// Policy is how the data of a volume is protected.
type Policy struct {
	NoBackup bool
	// Interval and Keep are zero for those of the cluster.
	Interval time.Duration
	Keep     Retention
	// MaxFreeze is for how long pods may be frozen for a consistent copy.
	MaxFreeze time.Duration

	Standby         bool
	StandbyNode     string
	StandbyInterval time.Duration
	// Automatic fails over to a standby that is at most MaxAge old.
	Automatic bool
	MaxAge    time.Duration
}

// Settings are the names of all settings.
var Settings = []string{"backup", "backup-interval", "backup-keep", "max-freeze", "standby", "standby-node", "standby-interval", "standby-max-age", "failover"}

// MinInterval is the shortest time between two regular backups of a volume.
const MinInterval = time.Minute

// PolicyOf returns the policy for the parameters of a class and the annotations of a claim, which win. The error names
// the first invalid setting; those have no effect.
func PolicyOf(parameters, annotations map[string]string) (p Policy, err error) {
	p = Policy{MaxFreeze: 10 * time.Second, StandbyInterval: time.Minute}
	set := func(values map[string]string, kind, prefix string) {
		for _, name := range Settings {
			value, ok := values[prefix+name]
			if !ok {
				continue
			}
			changed := p
			if expected := changed.set(name, value); expected == "" {
				p = changed
			} else if err == nil {
				err = fmt.Errorf("the %s %s is %.40q, expected %s", kind, prefix+name, value, expected)
			}
		}
	}
	set(parameters, "parameter", "")
	set(annotations, "annotation", Prefix)
	if cmp.Or(annotations[Prefix+"standby"], parameters["standby"]) == "false" {
		p.Standby, p.Automatic = false, false
	}
	p.MaxAge = cmp.Or(p.MaxAge, max(10*time.Minute, 3*p.StandbyInterval))
	return p, err
}

// FitTo turns off what a volume cannot have, and says why.
func (p *Policy) FitTo(v *corev1.PersistentVolume) error {
	if !p.Standby || volumeapi.FolderOf(v) == "" {
		return nil
	}
	p.Standby, p.Automatic = false, false
	return fmt.Errorf("it is the folder %s, which cannot have a standby", volumeapi.FolderOf(v))
}

// set returns what it has expected if the value is invalid.
func (p *Policy) set(name, value string) (expected string) {
	choose := func(field *bool, yes, no string) string {
		if *field = value == yes; value != yes && value != no {
			return fmt.Sprintf("%q or %q", yes, no)
		}
		return ""
	}
	const year = 366 * 24 * time.Hour
	between := func(field *time.Duration, least, most time.Duration) string {
		var err error
		if *field, err = ParseDuration(value); err != nil || *field < least || *field > most {
			return fmt.Sprintf("a duration from %s to %s", duration.HumanDuration(least), duration.HumanDuration(most))
		}
		return ""
	}
	switch name {
	case "backup":
		return choose(&p.NoBackup, "false", "true")
	case "backup-interval":
		return between(&p.Interval, MinInterval, year)
	case "backup-keep":
		var ok bool
		if p.Keep, ok = ParseRetention(value); !ok {
			return RetentionExample
		}
	case "max-freeze":
		return between(&p.MaxFreeze, 0, 10*time.Minute)
	case "standby":
		return choose(&p.Standby, "true", "false")
	case "standby-node":
		if p.StandbyNode, p.Standby = value, true; len(validation.IsDNS1123Subdomain(value)) > 0 {
			return "the name of a node"
		}
	case "standby-interval":
		p.Standby = true
		return between(&p.StandbyInterval, 5*time.Second, year)
	case "standby-max-age":
		return between(&p.MaxAge, 5*time.Second, year)
	case "failover":
		p.Standby = true
		return choose(&p.Automatic, "automatic", "manual")
	}
	return ""
}

// ParseDuration is like time.ParseDuration, and also knows 7d, hourly, daily, weekly and monthly.
func ParseDuration(text string) (time.Duration, error) {
	text = cmp.Or(map[string]string{"hourly": "1h", "daily": "1d", "weekly": "7d", "monthly": "30d"}[text], text)
	if days, err := strconv.ParseUint(strings.TrimSuffix(text, "d"), 10, 16); err == nil && strings.HasSuffix(text, "d") {
		return time.Duration(days) * 24 * time.Hour, nil
	}
	return time.ParseDuration(text)
}

// Warnings returns what has no effect in the annotations of a claim.
func Warnings(annotations map[string]string) (texts []string) {
	if _, err := PolicyOf(nil, annotations); err != nil {
		texts = append(texts, err.Error())
	}
	for _, key := range slices.Sorted(maps.Keys(annotations)) {
		name, own := strings.CutPrefix(key, Prefix)
		if own && !slices.Contains(Settings, name) && resembles(name) || strings.HasPrefix(key, "skiff.io/") && slices.Contains(Settings, path.Base(key)) {
			return append(texts, fmt.Sprintf("the annotation %s has no effect on a PVC, unlike %s", key, Prefix+strings.Join(Settings, ", "+Prefix)))
		}
	}
	return texts
}

// resembles tells a misspelled setting from the other annotations of Skiff.
func resembles(name string) bool {
	return slices.ContainsFunc(Settings, func(setting string) bool { return strings.HasPrefix(name, setting[:4]) })
}
