package volumerepo

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math"
	"path"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"skiff/internal/files/objectstore"
	"skiff/internal/restic"
)

// maxPack is the size in bytes of a pack with the largest tree.
const maxPack = 257 << 20

var errDenied = errors.New("a node may only read the data of a repository, and add to it for a backup")

// nodeAccess is a repository as a node sees it. Files have to be named by their hash, so none can be overwritten.
type nodeAccess struct {
	objectstore.Store
	mayAdd bool
	// room is the number of bytes that may still be added.
	room int64
	// large is held for what can take megabytes of the server's memory.
	large sync.Mutex
}

// limitFactor leaves room for the history of a volume that keeps changing.
const limitFactor = 10

// LimitFor returns the Limit for the repositories of a volume. As for the trash, a quota marks the namespaces of tenants.
// Elsewhere, volumes are often much larger than their claims say.
func (s *Service) LimitFor(v *corev1.PersistentVolume) int64 {
	quotas, _ := s.Quotas.ResourceQuotas(v.Spec.ClaimRef.Namespace).List(labels.Everything()) // a cache, which never fails
	for _, q := range quotas {
		for name := range q.Spec.Hard {
			if strings.HasSuffix(string(name), string(corev1.ResourceRequestsStorage)) {
				return limitFactor * min(max(v.Spec.Capacity.Storage().Value(), 1), math.MaxInt64/limitFactor)
			}
		}
	}
	return 0
}

// allow lets the node add files until the repository has limit bytes, or any number for 0.
func (a *nodeAccess) allow(ctx context.Context, limit int64) error {
	if a.mayAdd, a.room = true, cmp.Or(limit, math.MaxInt64); limit == 0 {
		return nil
	}
	files, err := a.Store.List(ctx, "data", true)
	for _, f := range files {
		a.room -= f.Size
	}
	return err
}

func contentID(name string) (restic.ID, bool) {
	id, ok := restic.ParseID(path.Base(name))
	return id, ok && (name == restic.PackName(id) || name == "index/"+id.String())
}

func (a *nodeAccess) Put(ctx context.Context, name string, write func(io.Writer) error) error {
	id, ok := contentID(name)
	if !ok || !a.mayAdd {
		return errDenied
	}
	a.large.Lock()
	defer a.large.Unlock()
	if a.room <= 0 {
		return fmt.Errorf("in a namespace with a quota, the copies of a volume may only take %d times its size: expand the PVC, or keep fewer", limitFactor)
	}
	var size sizeLimit
	defer func() { a.room -= int64(size) }()
	return a.Store.Put(ctx, name, func(w io.Writer) error {
		sum := sha256.New()
		if err := write(io.MultiWriter(&size, sum, w)); err != nil {
			return err
		}
		if restic.ID(sum.Sum(nil)) != id {
			return fmt.Errorf("%s was damaged on its way", name)
		}
		return nil
	})
}

type sizeLimit int64

func (n *sizeLimit) Write(b []byte) (int, error) {
	if *n += sizeLimit(len(b)); *n > maxPack {
		return 0, errors.New("the file is too large")
	}
	return len(b), nil
}

func (a *nodeAccess) Open(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	if _, ok := contentID(name); !ok && name != "config" {
		return nil, errDenied
	}
	return a.Store.Open(ctx, name, offset, length)
}

func (a *nodeAccess) List(ctx context.Context, dir string, recursive bool) ([]objectstore.File, error) {
	if dir != "data" && dir != "index" {
		return nil, errDenied
	}
	a.large.Lock()
	defer a.large.Unlock()
	return a.Store.List(ctx, dir, recursive)
}

func (a *nodeAccess) Remove(context.Context, string) error { return errDenied }
