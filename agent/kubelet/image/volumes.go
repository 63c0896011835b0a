package image

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
)

// Volumes returns the paths of an image's VOLUMEs. CRI has no field for them, but containerd and CRI-O report them alike.
func (m *Manager) Volumes(ctx context.Context, img *runtimeapi.Image) ([]string, error) {
	resp, err := m.images.ImageStatus(ctx, &runtimeapi.ImageStatusRequest{Image: &runtimeapi.ImageSpec{Image: img.GetId()}, Verbose: true})
	var info struct {
		ImageSpec struct {
			Config struct{ Volumes map[string]struct{} }
		}
	}
	if err == nil {
		err = json.Unmarshal([]byte(resp.Info["info"]), &info)
	}
	if err != nil {
		return nil, fmt.Errorf("read the VOLUMEs of the image: %w", err)
	}
	return slices.Sorted(maps.Keys(info.ImageSpec.Config.Volumes)), nil
}
