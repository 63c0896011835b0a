// Package freeze keeps a k3s cluster from acting while its boxes move to Skiff. Servers that have not moved yet may keep
// their quorum, and would otherwise replace the pods of a box that has.
//
// The freeze is one ValidatingWebhookConfiguration whose webhooks cannot be reached and fail closed. Every version of k3s has
// those, they survive restarts, and no webhook can prevent their deletion. Only one can have the name, so it is also the
// lock against a second move. See docs/internals/adr/0083-boxes-move-one-by-one.md.
package freeze

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"skiff/internal/chans"
)

// Name is the name of the ValidatingWebhookConfiguration.
const Name = "skiff-migration"

// ThawCommand lifts the freeze by hand.
const ThawCommand = "k3s kubectl delete validatingwebhookconfiguration " + Name

const (
	nodeAnnotation, idAnnotation = "skiff.io/migration-node", "skiff.io/migration-id"

	interval = 100 * time.Millisecond
	// effectTimeout is how long an API server may take to notice the freeze.
	effectTimeout = 30 * time.Second
	// settleTime lets the other API servers notice it, and the writes end that were admitted before.
	settleTime = time.Second
	// returnTimeout is how long a thaw waits for the nodes that k3s has lost since the freeze.
	returnTimeout = time.Minute
)

// Owner identifies a move.
type Owner struct {
	// Node is the server on which it began.
	Node string
	// ID is random, and must have been saved before Freeze is called.
	ID string
}

func (o Owner) owns(c *admissionv1.ValidatingWebhookConfiguration) bool {
	return c.Annotations[idAnnotation] == o.ID
}

// Check returns an error if another move has frozen the cluster.
func Check(ctx context.Context, client kubernetes.Interface, o Owner) error {
	have, err := client.AdmissionregistrationV1().ValidatingWebhookConfigurations().Get(ctx, Name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return nil
	case err != nil:
		return fmt.Errorf("ask k3s whether a move has begun: %w", err)
	case o.owns(have):
		return nil
	case have.Annotations[nodeAnnotation] == o.Node:
		return fmt.Errorf("an earlier move from this box has left k3s frozen: if Skiff runs on none of its boxes, run `%s`", ThawCommand)
	}
	return fmt.Errorf("the move of this cluster has begun on %q: `skiff status` there prints the line for this box", have.Annotations[nodeAnnotation])
}

// Freeze makes the cluster refuse to create, bind or delete pods, and to change what belongs to applications. Pods keep
// running, and k3s can still start. It returns when that is in effect, and may be repeated.
func Freeze(ctx context.Context, client kubernetes.Interface, o Owner) error {
	groups, err := client.Discovery().ServerGroupsWithContext(ctx)
	if err != nil {
		return fmt.Errorf("freeze k3s: list its API groups: %w", err)
	}
	_, err = client.AdmissionregistrationV1().ValidatingWebhookConfigurations().Create(ctx, configuration(o, groups.Groups), metav1.CreateOptions{})
	if apierrors.IsAlreadyExists(err) {
		if err := Check(ctx, client, o); err != nil {
			return err
		}
	} else if err != nil {
		return fmt.Errorf("freeze k3s: %w", err)
	}
	if err := awaitEffect(ctx, client); err != nil {
		return err
	}
	chans.Sleep(ctx, settleTime)
	return ctx.Err()
}

// awaitEffect waits until the freeze refuses a dry run.
func awaitEffect(ctx context.Context, client kubernetes.Interface) error {
	limit, cancel := context.WithTimeout(ctx, effectTimeout)
	defer cancel()
	probe := &corev1.ConfigMap{GenerateName: Name + "-"}
	for {
		_, err := client.CoreV1().ConfigMaps(metav1.NamespacePublic).Create(ctx, probe, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
		switch {
		case err != nil && strings.Contains(err.Error(), webhookDomain):
			return nil
		case chans.Sleep(limit, interval):
		case err != nil:
			return fmt.Errorf("cannot tell whether k3s is frozen: %w", err)
		default:
			return errors.New("k3s cannot be frozen, because it calls no webhooks: remove ValidatingAdmissionWebhook from its disable-admission-plugins")
		}
	}
}

// Thaw lifts the freeze of this move, if there is one. It retries until ctx ends, because k3s may be starting or waiting
// for its quorum.
func Thaw(ctx context.Context, client kubernetes.Interface, o Owner) error {
	var last error
	var reached time.Time
	for {
		done, err := thaw(ctx, client, o, reached.IsZero() || time.Since(reached) < returnTimeout)
		switch {
		case done:
			return nil
		case err == nil && reached.IsZero():
			reached = time.Now()
		case err != nil && (last == nil || ctx.Err() == nil):
			last = err
		}
		if chans.Sleep(ctx, 5*interval) {
			continue
		}
		if last == nil {
			last = ctx.Err()
		}
		return fmt.Errorf("k3s is still frozen, and makes no new pods; start enough of its servers for a quorum, then run `skiff migrate undo` again: %w", last)
	}
}

// thaw makes one attempt. If patient is set, it leaves the freeze while nodes are about to return: k3s would evict their
// pods at once.
func thaw(ctx context.Context, client kubernetes.Interface, o Owner, patient bool) (done bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	all := client.AdmissionregistrationV1().ValidatingWebhookConfigurations()
	have, err := all.Get(ctx, Name, metav1.GetOptions{})
	if err != nil || !o.owns(have) {
		return err == nil || apierrors.IsNotFound(err), err
	}
	if patient {
		nodes, err := client.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
		if err != nil || slices.ContainsFunc(nodes.Items, func(n corev1.Node) bool { return lostSince(&n, have.CreationTimestamp) }) {
			return false, err
		}
	}
	err = all.Delete(ctx, Name, metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &have.UID}})
	return err == nil, err
}

func lostSince(n *corev1.Node, since metav1.Time) bool {
	return slices.ContainsFunc(n.Spec.Taints, func(t corev1.Taint) bool {
		return (t.Key == corev1.TaintNodeUnreachable || t.Key == corev1.TaintNodeNotReady) && t.TimeAdded != nil && !t.TimeAdded.Before(&since)
	})
}
