package defaults

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestPullPolicy(t *testing.T) {
	const digest = "@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
	for image, always := range map[string]bool{
		"app": true, "app:latest": true, "example.com:5000/app": true, "example.com:5000/app:latest": true, "app:latest" + digest: true,
		"app:1": false, "app:latest-1": false, "example.com:5000/app:1": false, "app" + digest: false, "app:1" + digest: false,
		"": false, "App:latest": false, "app:": false,
	} {
		if got := pullPolicy(image); (got == corev1.PullAlways) != always {
			t.Errorf("%q: got %s", image, got)
		}
	}
}
