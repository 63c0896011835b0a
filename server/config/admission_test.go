package config

import (
	"errors"
	"testing"
)

// TestContradictingAdmission checks that a default for a plugin that is off is a mistake.
func TestContradictingAdmission(t *testing.T) {
	a := Admission{PodSecurity: "baseline", Disable: []string{"PodSecurity"}}
	const want = "pod-security: disable-admission-plugins turns off PodSecurity, remove one of them"
	if err := errors.Join(a.validate()...); err == nil || err.Error() != want {
		t.Errorf("got %v\nwant %s", err, want)
	}
}
