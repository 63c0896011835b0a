package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"skiff/internal/migrate/intake"
)

// Undo removes what the move has created here, and starts the source again once its pods have ended. Namespaces,
// definitions and storage classes stay, because other people's objects may need them. So do the volumes that were written to.
func (m *Move) Undo(ctx context.Context) error {
	if id, err := m.Source.ID(ctx); err != nil {
		return fmt.Errorf("the source does not answer: %w", err)
	} else if id != m.Record.Source {
		return errors.New("the kubeconfig leads to another cluster than before")
	}
	if err := m.enter(m.Record.Phase.Back()); err != nil {
		return err
	}
	written := m.Record.Phase == intake.Undoing
	claims := m.created(func(e Entry) bool { return e.is(kindClaims) })
	for i := 0; i < len(claims) && written; i++ { // before their owners go
		if kept, err := m.Box.Retain(ctx, claims[i].Namespace, claims[i].Name); err != nil {
			return err
		} else if kept != "" {
			m.Box.SayKept(claims[i].Namespace, claims[i].Name, kept)
		}
	}
	// Operators that came along have ended before their objects go, so that they tear down nothing elsewhere.
	for s := stageWebhooks; s >= stageCluster; s-- {
		if err := m.remove(ctx, m.created(func(e Entry) bool { return stageOf(e) == s && !e.is(kindClasses) })); err != nil {
			return err
		}
	}
	m.Box.Say("Starting the pods in the source.")
	return m.StartSource(ctx)
}

func (m *Move) created(chosen func(Entry) bool) []Entry {
	return slices.DeleteFunc(slices.Clone(m.Record.Objects), func(e Entry) bool { return !chosen(e) })
}

// remove deletes objects here, and waits until they are gone with their pods.
func (m *Move) remove(ctx context.Context, entries []Entry) error {
	deleted := map[Entry]types.UID{}
	return m.Box.Await(ctx, func() (pending error) {
		entries = slices.DeleteFunc(entries, func(e Entry) bool {
			u, err := m.Target.api(e).Get(ctx, e.Name, metav1.GetOptions{})
			switch {
			case apierrors.IsNotFound(err):
				return true
			case err != nil:
			case deleted[e] != "" && deleted[e] != u.GetUID() && (stageOf(e) != stageWorkloads || metav1.GetControllerOf(u) != nil):
				return true // a controller has made another one, as of the default service account; a workload goes with its owner
			case u.GetDeletionTimestamp() == nil:
				if err = m.delete(ctx, e); err == nil {
					deleted[e] = u.GetUID()
				}
			}
			pending = intake.Pendingf("%s is still there: %v", e.Ref, cmp.Or(err, errors.New("a pod or a finalizer holds it")))
			return false
		})
		return pending
	})
}

func (m *Move) delete(ctx context.Context, e Entry) error {
	api, options := m.Target.api(e), metav1.DeleteOptions{}
	if stageOf(e) >= stageCustom {
		options.PropagationPolicy = ptr.To(metav1.DeletePropagationForeground)
	}
	if stageOf(e) == stageCustom {
		// An operator's finalizer would delete what the source's object stands for: a bucket, a DNS record, a tunnel.
		u, err := api.Patch(ctx, e.Name, types.MergePatchType, []byte(`{"metadata":{"finalizers":null}}`), metav1.PatchOptions{})
		if err != nil {
			return err
		}
		options.Preconditions = &metav1.Preconditions{ResourceVersion: new(u.GetResourceVersion())}
	}
	return api.Delete(ctx, e.Name, options)
}
