package membership

import (
	"context"
	"fmt"
	"log/slog"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"

	"skiff/internal/kube/nodeutil"
	"skiff/internal/protocol/handover"
	"skiff/server/cluster/carotation"
	"skiff/server/cluster/join"
	"skiff/server/controllers/csrapproving"
	"skiff/server/controllers/noderole"
)

// Nodes knows the Nodes of servers, and what else the cluster has on record about them.
type Nodes struct {
	Client   kubernetes.Interface
	Lister   corelisters.NodeLister
	Keys     *csrapproving.Keyring
	Rotation *carotation.Manager
	IsServer func(name string) bool

	Manifests, Encryption Forgetter
}

// Forgetter keeps a record for each server.
type Forgetter interface {
	Forget(ctx context.Context, server string) error
}

// LeftBehind returns the servers that a restore or a recovery has dropped, and whose names no box has joined with since.
func (n *Nodes) LeftBehind(ctx context.Context) ([]string, error) {
	recorded, err := n.Rotation.Recorded(ctx)
	return slices.DeleteFunc(recorded, func(name string) bool {
		node, err := n.Lister.Get(name)
		return n.IsServer(name) || err == nil && !metav1.HasLabel(node.ObjectMeta, noderole.Label)
	}), err
}

// IsReady reports whether the Node with the name is Ready.
func (n *Nodes) IsReady(name string) bool {
	node, err := n.Lister.Get(name)
	return err == nil && nodeutil.IsReady(node)
}

// RunsK3s reports whether the box of the Node with the name has not begun its move from k3s.
func (n *Nodes) RunsK3s(ctx context.Context, name string) (bool, error) {
	node, err := n.Client.CoreV1().Nodes().Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return false, nil
	}
	return err == nil && handover.PhaseOf(node) == handover.Waiting, err
}

// IsOtherBox reports whether a Ready node has the name, and another key is recorded for it.
func (n *Nodes) IsOtherBox(ctx context.Context, name string, key []byte) (bool, error) {
	if !n.IsReady(name) {
		return false, nil
	}
	return n.Keys.HasOther(ctx, name, key)
}

// Removed deletes the Node and the records of a removed server.
func (n *Nodes) Removed(ctx context.Context, name string) (r Removal) {
	err := n.Client.CoreV1().Nodes().Delete(ctx, name, metav1.DeleteOptions{})
	if r.Node = err == nil; err != nil && !apierrors.IsNotFound(err) {
		r.Left = append(r.Left, fmt.Sprintf("its node could not be deleted, run `skiff kubectl delete node %s`: %v", name, err))
	}
	r.Left = append(r.Left, n.forgetServer(ctx, name)...)
	return r
}

// Demoted deletes the records of a server that continues as an agent.
func (n *Nodes) Demoted(ctx context.Context, name string) Removal {
	left := n.forgetServer(ctx, name)
	if node, err := n.Lister.Get(name); err == nil && handover.IsHeld(node) {
		return Removal{Left: left} // it continues as a server of k3s
	}
	if err := noderole.Unlabel(ctx, n.Client, name); err != nil {
		left = append(left, fmt.Sprintf("its node still has the label %s: %v", noderole.Label, err))
	}
	return Removal{Left: left}
}

// forgetServer deletes the records of a former server. It returns what is left to do for the user.
func (n *Nodes) forgetServer(ctx context.Context, name string) (left []string) {
	if err := join.DeleteServerJoinToken(ctx, n.Client, name); err != nil {
		left = append(left, fmt.Sprintf("its join token could not be deleted and is still valid, run `skiff token delete ID`: %v", err))
	}
	if err := n.Rotation.Forget(ctx, name); err != nil {
		slog.Warn("cannot delete the certificate names of a removed server", "server", name, "err", err)
	}
	if err := n.Manifests.Forget(ctx, name); err != nil {
		slog.Warn("cannot delete what a removed server has reported about its manifests", "server", name, "err", err)
	}
	if err := n.Encryption.Forget(ctx, name); err != nil {
		slog.Warn("cannot delete the encryption settings of a removed server", "server", name, "err", err)
	}
	return left
}
