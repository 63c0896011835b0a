package k3s

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"skiff/internal/protocol/imageshare"
)

// IsOwnImage reports whether an image is that of a part of k3s that Skiff has built in, from whichever registry.
func IsOwnImage(name string) bool {
	_, base, _ := strings.Cut(imageshare.Repository(name), "/rancher/")
	return slices.Contains(strings.Fields("mirrored-pause pause klipper-helm klipper-lb local-path-provisioner mirrored-coredns-coredns mirrored-metrics-server"), base)
}

// Pull is an image in a repository.
type Pull struct{ ID, Repository string }

// RestrictedPulls returns the images that k3s's kubelet only gives to pods with certain Secrets, as it does since
// v1.35 (KEP-2535). Every pod may use the others.
func RestrictedPulls(kubeletDir string) (map[Pull][]imageshare.Secret, error) {
	pulls := map[Pull][]imageshare.Secret{}
	files, _ := filepath.Glob(filepath.Join(kubeletDir, "image_manager/pulled/sha256-*")) // a name that is no pattern has no such files
	for _, path := range files {
		var record struct {
			ImageRef          string
			CredentialMapping map[string]struct {
				KubernetesSecrets  []imageshare.Secret
				NodePodsAccessible bool
			}
		}
		text, err := os.ReadFile(path)
		if err != nil && !os.IsNotExist(err) {
			return nil, err
		}
		_ = json.Unmarshal(text, &record) // the kubelet may be writing it
		for repository, access := range record.CredentialMapping {
			if pull := (Pull{record.ImageRef, imageshare.Repository(repository)}); !access.NodePodsAccessible {
				pulls[pull] = append(pulls[pull], access.KubernetesSecrets...)
			}
		}
	}
	return pulls, nil
}
