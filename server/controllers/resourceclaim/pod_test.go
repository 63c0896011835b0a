package resourceclaim

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"
)

func TestClaimNamesAreValid(t *testing.T) {
	for _, entry := range []string{"e", strings.Repeat("e", 63)} {
		for n := range 126 {
			pod := &corev1.Pod{Name: strings.Repeat("p.", n) + "p", UID: "1"}
			name := claimName(pod, entry, 0)
			if errs := validation.IsDNS1123Subdomain(name); len(errs) > 0 || len(name) > 63 || name == claimName(pod, entry, 1) {
				t.Errorf("%s: %v", name, errs)
			}
		}
	}
}
