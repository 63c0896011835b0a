package localvolume

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/protocol/volumeapi"
	"skiff/internal/protocol/volumedata"
)

// localPathDir is where Rancher's local-path-provisioner has its volumes outside of k3s.
const localPathDir = "/opt/local-path-provisioner"

// parameters are those of a storage class.
type parameters struct {
	// path is the directory for volumes on the node, "" for the default.
	path      string
	skipTrash bool
	// ignored names a parameter of k3s' provisioner that has no effect.
	ignored string
}

func parametersOf(class *storagev1.StorageClass) (p parameters, err error) {
	ofK3s := class.Provisioner == volumeapi.K3sProvisioner
	for _, key := range slices.Sorted(maps.Keys(class.Parameters)) {
		switch value := class.Parameters[key]; {
		case key == "path":
			p.path = value
		case key == "trash" && value != "true" && value != "false":
			return p, fmt.Errorf(`the parameter trash is %q, expected "true" or "false"`, value)
		case key == "trash":
			p.skipTrash = value == "false"
		case slices.Contains(volumedata.Settings, key):
		case !ofK3s:
			return p, fmt.Errorf("unknown parameter %q, expected path, trash, %s", key, strings.Join(volumedata.Settings, ", "))
		case key == "nodePath" && filepath.Clean(value) != volumeapi.K3sDir && filepath.Clean(value) != localPathDir:
			p.path = value
		default:
			p.ignored = key
		}
	}
	_, err = volumedata.PolicyOf(class.Parameters, nil)
	return p, err
}

// ignored names a setting for k3s' provisioner that has no effect on a class's volumes, "" if there is none.
func (r *reconciler) ignored(ctx context.Context, class *storagev1.StorageClass, p parameters) string {
	if p.ignored != "" {
		return fmt.Sprintf("The parameter %s of StorageClass %q", p.ignored, class.Name)
	}
	if p.path != "" || class.Provisioner != volumeapi.K3sProvisioner {
		return ""
	}
	for _, namespace := range []string{metav1.NamespaceSystem, "local-path-storage"} {
		if _, err := r.client.CoreV1().ConfigMaps(namespace).Get(ctx, "local-path-config", metav1.GetOptions{}); err == nil {
			return "The ConfigMap " + namespace + "/local-path-config"
		}
	}
	return ""
}
