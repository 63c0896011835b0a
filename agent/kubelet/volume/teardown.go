package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"skiff/internal/files/rmtree"

	"k8s.io/apimachinery/pkg/types"
)

// tearDownTimeout limits one attempt to tear down a pod's volumes.
const tearDownTimeout = 2 * time.Minute

// TearDown unmounts all volumes of a pod and removes its directory. If something cannot be
// unmounted, it keeps the files and returns an error, so that it never deletes the content of a
// mount. It gives up after two minutes if an unmount hangs.
func (m *Manager) TearDown(ctx context.Context, uid types.UID) error {
	ctx, cancel := context.WithTimeout(ctx, tearDownTimeout)
	defer cancel()
	m.tokens.forget(uid)
	m.forgetCertificates(uid)
	m.driven.forget(uid)
	dir := m.dir(uid)
	if _, err := os.Lstat(dir); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := m.Unmount(ctx, uid); err != nil {
		return err
	}
	left, err := m.cfg.Mounter.MountsBelow(dir)
	if err != nil {
		return err
	}
	if len(left) > 0 {
		return fmt.Errorf("cannot remove the files of pod %s: %s is still mounted", uid, left[0])
	}
	if err := rmtree.Remove(dir); err != nil {
		return fmt.Errorf("remove the files of pod %s: %w", uid, err)
	}
	return nil
}

// Unmount unmounts all volumes of a pod, and keeps its files. It cannot be set up again before the next start.
func (m *Manager) Unmount(ctx context.Context, uid types.UID) error {
	dir := m.dir(uid)
	// The mounts of subPaths keep their volumes busy.
	if err := cmp.Or(m.unbindBelow(ctx, filepath.Join(dir, subPathsDir)), m.unbindBelow(ctx, filepath.Join(dir, pinsDir))); err != nil {
		return err
	}
	if err := m.tearDownDriven(ctx, uid); err != nil {
		return err
	}
	return m.unmountBelow(ctx, dir)
}

func (m *Manager) unmountBelow(ctx context.Context, dir string) error {
	_, err := call(ctx, &m.calls, "", dir, func(context.Context) (struct{}, error) { return struct{}{}, unmountBelow(m.cfg.Mounter, dir) })
	return err
}

// Pods returns the UIDs of all pods that have a directory.
func (m *Manager) Pods() ([]types.UID, error) {
	entries, err := os.ReadDir(m.cfg.PodsDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var pods []types.UID
	for _, e := range entries {
		if e.IsDir() {
			pods = append(pods, types.UID(e.Name()))
		}
	}
	return pods, nil
}
