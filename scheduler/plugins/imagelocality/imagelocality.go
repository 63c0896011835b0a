// Package imagelocality provides the plugin that prefers nodes that already have the pod's images.
// Larger images count for more.
package imagelocality

import (
	"context"
	"strings"

	"skiff/scheduler/framework"
)

// Image sizes are limited to this range. greatestSize applies per container.
const (
	leastSize    int64 = 23 << 20
	greatestSize int64 = 1000 << 20
)

// Plugin is the ImageLocality plugin.
type Plugin struct{}

const name = "ImageLocality"

// Name implements framework.Plugin.
func (Plugin) Name() string { return name }

// images contains a pod's images. spread is the share of nodes that have the image; it reduces the
// score of rare images, so that a node does not attract all pods because it alone has an image.
type images struct {
	names  []string
	spread []float64
}

// PreScore implements framework.PreScorePlugin.
func (Plugin) PreScore(_ context.Context, state *framework.CycleState, pod *framework.PodInfo, snapshot *framework.Snapshot, _ []*framework.NodeInfo) *framework.Status {
	state.Write(name, imagesOf(pod, snapshot))
	return nil
}

func imagesOf(pod *framework.PodInfo, snapshot *framework.Snapshot) *images {
	var list images
	add := func(image string) {
		image = normalized(image)
		list.names = append(list.names, image)
		list.spread = append(list.spread, float64(snapshot.ImageNodes[image])/float64(len(snapshot.Nodes)))
	}
	spec := &pod.Pod.Spec
	for i := range spec.InitContainers {
		add(spec.InitContainers[i].Image)
	}
	for i := range spec.Containers {
		add(spec.Containers[i].Image)
	}
	for i := range spec.Volumes {
		if image := spec.Volumes[i].Image; image != nil {
			add(image.Reference)
		}
	}
	return &list
}

// Sign implements framework.SignPlugin.
func (Plugin) Sign(_ *framework.CycleState, pod *framework.PodInfo, snapshot *framework.Snapshot) any {
	return imagesOf(pod, snapshot)
}

// Score implements framework.ScorePlugin.
func (Plugin) Score(_ context.Context, state *framework.CycleState, _ *framework.PodInfo, node *framework.NodeInfo) (int64, *framework.Status) {
	list := framework.Read[*images](state, name)
	var sum int64
	for i, image := range list.names {
		sum += int64(float64(node.Images[image]) * list.spread[i])
	}
	greatest := greatestSize * int64(len(list.names))
	sum = min(max(sum, leastSize), greatest)
	return framework.MaxScore * (sum - leastSize) / (greatest - leastSize), nil
}

// normalized adds the default tag to a name without one, because nodes report full names.
func normalized(image string) string {
	if strings.LastIndex(image, ":") <= strings.LastIndex(image, "/") {
		return image + ":latest"
	}
	return image
}
