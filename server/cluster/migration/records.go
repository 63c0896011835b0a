package migration

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/json"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"skiff/internal/protocol/handover"
)

func (s *Service) node(ctx context.Context, name string) (*corev1.Node, error) {
	return s.Client.CoreV1().Nodes().Get(ctx, name, metav1.GetOptions{})
}

func (s *Service) nodes(ctx context.Context) ([]*corev1.Node, error) {
	list, err := s.Client.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list the nodes: %w", err)
	}
	all := make([]*corev1.Node, len(list.Items))
	for i := range list.Items {
		all[i] = &list.Items[i]
	}
	return all, nil
}

// annotate changes a node's annotations, unless the node has changed since it was read. nil removes one.
func (s *Service) annotate(ctx context.Context, n *corev1.Node, annotations map[string]any) error {
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"resourceVersion": n.ResourceVersion, "annotations": annotations}})
	if err == nil {
		_, err = s.Client.CoreV1().Nodes().Patch(ctx, n.Name, types.MergePatchType, patch, metav1.PatchOptions{})
	}
	return err
}

func (s *Service) setPhase(ctx context.Context, n *corev1.Node, phase handover.Phase) error {
	return s.annotate(ctx, n, map[string]any{handover.PhaseAnnotation: phase})
}

func hashOf(secret string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(secret))) }

func hasSecret(n *corev1.Node, secret string) bool {
	return subtle.ConstantTimeCompare([]byte(hashOf(secret)), []byte(n.Annotations[handover.SecretAnnotation])) == 1
}

// names returns the sorted names of the nodes for which is returns true, except the one named but.
func names(nodes []*corev1.Node, but string, is func(*corev1.Node) bool) (list []string) {
	for _, n := range nodes {
		if n.Name != but && is(n) {
			list = append(list, n.Name)
		}
	}
	slices.Sort(list)
	return list
}
