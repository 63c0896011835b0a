package server

import (
	"context"
	"fmt"
	"log/slog"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/kube/nodeutil"
	"skiff/server/cluster/join"
	"skiff/server/cluster/membership"
	"skiff/server/controllers/noderole"
)

// admission returns the configuration that decides which machines may join as servers.
func (cp *controlPlane) admission() membership.Admission {
	return membership.Admission{
		Store: cp.state.store, Keys: cp.state.keys, Identities: cp.sharedIdentities, Common: cp.common, Servers: cp.servers,
		NodeIsReady: cp.nodeIsReady, IsOtherBox: cp.isOtherBox, Self: cp.cfg.NodeName,
	}
}

// members returns the handler that lists, removes and demotes servers.
func (cp *controlPlane) members() *membership.Members {
	return &membership.Members{
		Store: cp.state.store, Self: cp.cfg.NodeName, Removed: cp.memberRemoved, LeftBehind: cp.leftBehind,
		IsOtherBox: cp.isOtherBox, RecordKey: cp.nodeKeys.Record, Demoted: cp.memberDemoted,
	}
}

// leftBehind returns the servers that a restore or a recovery has dropped, and whose names no box has joined with since.
func (cp *controlPlane) leftBehind(ctx context.Context) ([]string, error) {
	recorded, err := cp.caRotation.Recorded(ctx)
	return slices.DeleteFunc(recorded, func(name string) bool {
		n, err := cp.informers.Nodes().Lister().Get(name)
		return cp.state.store.IsServer(name) || err == nil && !metav1.HasLabel(n.ObjectMeta, noderole.Label)
	}), err
}

func (cp *controlPlane) nodeIsReady(name string) bool {
	n, err := cp.informers.Nodes().Lister().Get(name)
	return err == nil && nodeutil.IsReady(n)
}

// isOtherBox reports whether a Ready node has the name, and another key is recorded for it.
func (cp *controlPlane) isOtherBox(ctx context.Context, name string, key []byte) (bool, error) {
	if !cp.nodeIsReady(name) {
		return false, nil
	}
	return cp.nodeKeys.HasOther(ctx, name, key)
}

// common returns the settings that all servers of the cluster share.
func (cp *controlPlane) common() join.ServerJoinResponse {
	return join.ServerJoinResponse{
		Store: cp.state.store.Cluster(), Etcd: cp.cfg.usesEtcd(), Cluster: cp.clusterInfo().ConfigMap().Data,
		NotReadySeconds: cp.cfg.NodeLoss.NotReady, UnreachableSeconds: cp.cfg.NodeLoss.Unreachable,
		ExternalIPCIDRs: cp.cfg.ExternalIPCIDRs, Settings: cp.cfg.shared(),
	}
}

// memberRemoved deletes the Node and the records of a removed server.
func (cp *controlPlane) memberRemoved(ctx context.Context, name string) (r membership.Removal) {
	err := cp.admin.CoreV1().Nodes().Delete(ctx, name, metav1.DeleteOptions{})
	if r.Node = err == nil; err != nil && !apierrors.IsNotFound(err) {
		r.Left = append(r.Left, fmt.Sprintf("its node could not be deleted, run `skiff kubectl delete node %s`: %v", name, err))
	}
	r.Left = append(r.Left, cp.forgetServer(ctx, name)...)
	return r
}

// memberDemoted deletes the records of a server that continues as an agent.
func (cp *controlPlane) memberDemoted(ctx context.Context, name string) membership.Removal {
	left := cp.forgetServer(ctx, name)
	if err := noderole.Unlabel(ctx, cp.admin, name); err != nil {
		left = append(left, fmt.Sprintf("its node still has the label %s: %v", noderole.Label, err))
	}
	return membership.Removal{Left: left}
}

// forgetServer deletes the records of a former server. It returns what is left to do for the user.
func (cp *controlPlane) forgetServer(ctx context.Context, name string) (left []string) {
	if err := join.DeleteServerJoinToken(ctx, cp.admin, name); err != nil {
		left = append(left, fmt.Sprintf("its join token could not be deleted and is still valid, run `skiff token delete ID`: %v", err))
	}
	if err := cp.caRotation.Forget(ctx, name); err != nil {
		slog.Warn("cannot delete the certificate names of a removed server", "server", name, "err", err)
	}
	if err := cp.files.Forget(ctx, name); err != nil {
		slog.Warn("cannot delete what a removed server has reported about its manifests", "server", name, "err", err)
	}
	if err := cp.state.keys.Forget(ctx, name); err != nil {
		slog.Warn("cannot delete the encryption settings of a removed server", "server", name, "err", err)
	}
	return left
}
