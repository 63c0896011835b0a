package image

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	corev1 "k8s.io/api/core/v1"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/internal/protocol/imageshare"
)

// RecordFile returns Config.RecordFile for a data directory.
func RecordFile(dataDir string) string { return filepath.Join(dataDir, "image-pulls.json") }

// Inherited is an image from one repository, which a node takes over from another distribution.
type Inherited struct {
	ID, Repository string
	// Imported images are never collected. Everyone and Secrets say which pods may use the others.
	Imported, Everyone bool
	Secrets            []imageshare.Secret
}

// Inherit records images in the data directory of a kubelet that is not running.
func Inherit(dataDir string, images []Inherited) error {
	records, err := openPullRecords(RecordFile(dataDir))
	if err != nil {
		return err
	}
	for _, i := range images {
		records.set(i.Repository, i.ID, access{Imported: i.Imported, Everyone: i.Everyone, Secrets: i.Secrets})
	}
	records.state.Inherited = time.Now()
	return records.save()
}

// inheritedFor is how long the pull policy Always accepts inherited images, for pods that came with them. A move must
// not upgrade an application whose tag has moved on, because the way back cannot undo that, nor wait for a registry.
const inheritedFor = time.Hour

// inherited returns the image on the node for a pod that has just moved in, nil otherwise. Where Always is
// a protection, there is no fallback, and no such exception either.
func (m *Manager) inherited(ctx context.Context, r Request, spec *runtimeapi.ImageSpec) *runtimeapi.Image {
	at := m.records.state.Inherited // it never changes
	if age := time.Since(at); age < 0 || age > inheritedFor || r.Pod.CreationTimestamp.After(at) || m.fallback == nil || !m.fallback() {
		return nil
	}
	img := m.usable(ctx, r, spec)
	if img != nil {
		m.event(r, corev1.EventTypeNormal, "Pulled", fmt.Sprintf("Container image %q came along with the pod, and is not pulled in the first hour after the move", r.Image))
	}
	return img
}
