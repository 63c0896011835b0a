package join

import (
	"context"
	"errors"
	"fmt"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/kubernetes"

	"skiff/internal/chans"
	"skiff/internal/protocol/clusterinfo"
)

// ErrNotJoined is returned by Leave and Resume if the box has no certificate of a cluster.
var ErrNotJoined = errors.New("this box has not joined a cluster")

// leaveTimeout limits the attempts to leave.
const leaveTimeout = 5 * time.Second

// Leave removes the node from its cluster for good: its Node is deleted, and its key is no longer
// accepted. Only Dir, NodeName, Dial and Logger of cfg are used. The error says why the cluster may
// still have the node.
func Leave(ctx context.Context, cfg Config) error {
	if Server(cfg.Dir) == "" {
		return ErrNotJoined
	}
	cfg.Server = ""
	m, err := open(cfg)
	if err != nil {
		return err
	}
	defer m.Close()
	if m.transport == nil {
		return ErrNotJoined
	}
	clients, err := kubernetes.NewForConfig(m.restConfig())
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, leaveTimeout)
	defer cancel()
	for sent := false; ; sent = true {
		err := clients.Discovery().RESTClient().Post().AbsPath(clusterinfo.LeavePath).Do(ctx).Error()
		if err == nil || sent && apierrors.HasStatusCause(err, clusterinfo.CauseNodeKey) {
			return nil // the server may close the node's connections before it responds
		}
		if _, answered := errors.AsType[*apierrors.StatusError](err); answered {
			return errors.New(oneLine(err.Error()))
		}
		if !chans.Sleep(ctx, firstRetry) {
			return fmt.Errorf("no server is responding: %w", err)
		}
	}
}
