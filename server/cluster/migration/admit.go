package migration

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base32"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"skiff/internal/kube/nodeutil"
	"skiff/internal/pki"
	"skiff/internal/protocol/handover"
	"skiff/server/cluster/join"
)

// minSecret is the minimum length of a box's secret.
const minSecret = 16

// lineToken returns the token in a node's line. It is derived instead of stored, so that every server can print it at any
// time, and nobody who reads the cluster's objects.
func (s *Service) lineToken(n *corev1.Node, role string) (pki.Token, error) {
	key, err := x509.MarshalPKCS8PrivateKey(s.PKI.AccountKeys().Sign)
	if err != nil {
		return pki.Token{}, err
	}
	mac := hmac.New(sha256.New, key)
	fmt.Fprintf(mac, "skiff migrate\x00%s\x00%s\x00%s", n.Name, n.UID, role)
	text := strings.ToLower(base32.StdEncoding.EncodeToString(mac.Sum(nil)))
	return pki.Token{Hash: s.PKI.Server.Hash(), ID: text[:6], Secret: text[6:22]}, nil
}

// lines returns those of the held nodes, servers first.
// There are none until the first box has moved.
func (s *Service) lines(ctx context.Context) (answer handover.Response, _ error) {
	nodes, err := s.nodes(ctx)
	if err != nil || slices.ContainsFunc(nodes, isVerifying) {
		return answer, err
	}
	for _, n := range nodes {
		if !handover.IsHeld(n) {
			continue
		}
		plan, err := handover.PlanOf(n)
		if err != nil {
			return answer, err
		}
		token, err := s.lineToken(n, plan.Role)
		if err != nil {
			return answer, err
		}
		answer.Lines = append(answer.Lines, handover.Line{Node: n.Name, Role: plan.Role, Server: s.URL(), Token: token.String()})
	}
	slices.SortFunc(answer.Lines, func(a, b handover.Line) int { return cmp.Or(cmp.Compare(b.Role, a.Role), cmp.Compare(a.Node, b.Node)) })
	return answer, nil
}

func isVerifying(n *corev1.Node) bool { return handover.PhaseOf(n) == handover.Verifying }

func errToken(q handover.Request) error {
	return refuse("the token is not for the %s %q, or that box has moved: `skiff status` on a server prints a line for each box", q.Role, q.Node)
}

// admit serves Describe and Begin.
func (s *Service) admit(ctx context.Context, n *corev1.Node, q handover.Request) (answer handover.Response, _ error) {
	plan, err := handover.PlanOf(n)
	if err != nil {
		return answer, err
	}
	token, err := s.lineToken(n, plan.Role)
	if err != nil {
		return answer, err
	}
	id, secret, _ := strings.Cut(q.Token, ".")
	switch {
	case !token.Matches(pki.Token{ID: id, Secret: secret}) || q.Role != plan.Role || !handover.IsHeld(n):
		return answer, errToken(q)
	case nodeutil.IsReady(n) && handover.PhaseOf(n) == handover.Joining && !hasSecret(n, q.Secret):
		return answer, refuse("node %q is joining from another box, or has only just gone back: try again in a minute", n.Name)
	case q.Action == handover.Describe:
		return handover.Response{Plan: plan, PodCIDRs: s.PodCIDRs, Waiting: names(s.cachedNodes(), n.Name, handover.IsHeld)}, nil
	case len(q.Secret) < minSecret:
		return answer, refuse("the box's secret is too short")
	}
	if err := s.annotate(ctx, n, map[string]any{handover.PhaseAnnotation: handover.Joining, handover.SecretAnnotation: hashOf(q.Secret)}); err != nil {
		return answer, err
	}
	if err := s.forgetContainers(ctx, n.Name); err != nil {
		return answer, err
	}
	answer.JoinToken, err = s.joinToken(ctx, n.Name, plan.Role)
	return answer, err
}

// forgetContainers removes what an earlier attempt has reported about the node's pods, which would pass for success.
func (s *Service) forgetContainers(ctx context.Context, node string) error {
	patch := []byte(`{"status":{"initContainerStatuses":null,"containerStatuses":null,"conditions":[{"type":"Ready","status":"False"}]}}`)
	for _, p := range s.podsOn(node) {
		if !handover.IsActive(p) || p.Spec.RestartPolicy != corev1.RestartPolicyAlways || len(p.Status.ContainerStatuses) == 0 {
			continue
		}
		_, err := s.Client.CoreV1().Pods(p.Namespace).Patch(ctx, p.Name, types.StrategicMergePatchType, patch, metav1.PatchOptions{}, "status")
		if err != nil && !apierrors.IsNotFound(err) {
			return fmt.Errorf("reset the status of pod %s/%s: %w", p.Namespace, p.Name, err)
		}
	}
	return nil
}

// joinToken creates a token that is valid only for a name and a role.
func (s *Service) joinToken(ctx context.Context, node, role string) (string, error) {
	token, err := pki.NewToken(s.PKI.Server.Hash())
	if err != nil {
		return "", err
	}
	description := "For the move of " + node + " from k3s."
	if role == handover.Server {
		token.ID, token.Secret, err = s.ServerTokens.CreateFor(ctx, node, description, join.MaxServerTokenLife)
		return token.String(), err
	}
	t := join.Token{ID: token.ID, Secret: token.Secret, Description: description, Expires: s.ServerTokens.Now().Add(join.MaxServerTokenLife)}.ForRole(join.RoleAgent)
	t.Groups = append(t.Groups, handover.TokenGroup(node))
	_, err = s.Client.CoreV1().Secrets(join.Namespace).Create(ctx, t.ToSecret(), metav1.CreateOptions{})
	return token.String(), err
}

// complete ends the hold of a node.
func (s *Service) complete(ctx context.Context, n *corev1.Node) error {
	switch handover.PhaseOf(n) {
	case "", handover.Moved:
		return nil
	case handover.Waiting:
		return refuse("node %q has gone back to k3s", n.Name)
	}
	return s.setPhase(ctx, n, handover.Moved)
}
