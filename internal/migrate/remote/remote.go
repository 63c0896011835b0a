// Package remote moves namespaces with their volumes' data from another Kubernetes cluster, the source, into a running
// Skiff (docs/internals/adr/0086-imports.md).
//
//	plan, err := move.Look(ctx)   // changes nothing
//	err = move.Run(ctx, plan)     // stops the source, copies, starts here
//	err = move.Undo(ctx)
//
// Run and Undo can be repeated after an interruption. At no time does an application run in both clusters.
package remote

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"skiff/internal/kube/volumes"
	"skiff/internal/migrate/intake"
	"skiff/internal/migrate/objects"
	"skiff/internal/printable"
)

// Cluster is a connection to the source or to Skiff.
type Cluster struct {
	kubernetes.Interface
	dynamic dynamic.Interface
	config  *rest.Config
}

// Connect returns a Cluster. It sends no request.
func Connect(config *rest.Config) (Cluster, error) {
	config = rest.CopyConfig(config)
	config.QPS, config.WarningHandler = -1, rest.NoWarnings{} // requests are sent one by one, while applications are down
	typed, errTyped := kubernetes.NewForConfig(config)
	untyped, errUntyped := dynamic.NewForConfig(config)
	return Cluster{typed, untyped, config}, errors.Join(errTyped, errUntyped)
}

// ID returns what tells a cluster from others, whatever its address.
func (c Cluster) ID(ctx context.Context) (types.UID, error) {
	ns, err := c.CoreV1().Namespaces().Get(ctx, metav1.NamespaceSystem, metav1.GetOptions{})
	if err != nil {
		return "", err
	}
	return ns.UID, nil
}

// Record is what a move keeps on this box.
type Record struct {
	// ID is on the fences in the source.
	ID string
	// Kubeconfig and Context reach the source, whose Cluster.ID is Source.
	Kubeconfig, Context string
	Source              types.UID
	// Namespaces are sorted. Look chooses them if there are none.
	Namespaces []string
	Phase      intake.Phase

	// Ready are the workloads that were ready in the source. Busy are the claims that ready pods had, and Users how pods
	// have mounted claims, both by NAMESPACE/NAME. A repeated run could not find out any more.
	Ready []objects.Workload
	Busy  []string
	Users map[string]User
	// Objects are those that the move creates. None of them existed here before.
	Objects []Entry
	// Digests are those of the namespaces' objects here, at the end of the move.
	Digests objects.Digests
}

// Entry names an object, and the version in which it is written.
type Entry struct {
	objects.Ref
	Version string
}

func (e Entry) resource() schema.GroupVersionResource {
	return schema.GroupVersionResource{Group: e.Group, Version: e.Version, Resource: e.Resource}
}

// kind is RESOURCE.GROUP, or only the resource in the core group.
func (e Entry) kind() string { return e.resource().GroupResource().String() }

func (e Entry) is(kinds ...string) bool { return slices.Contains(kinds, e.kind()) }

func (c Cluster) api(e Entry) dynamic.ResourceInterface {
	return c.dynamic.Resource(e.resource()).Namespace(e.Namespace)
}

// Move is one move of namespaces.
type Move struct {
	Source, Target Cluster
	Box            intake.Box
	// Image is that of the pods that read volumes.
	Image string
	// KeepExisting lets the move go on where objects exist here with other content.
	KeepExisting bool
	Record       *Record
	// Save writes Record durably.
	Save func() error
}

func dryRun() metav1.CreateOptions { return metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}} }

func (m *Move) enter(phase intake.Phase) error {
	m.Record.Phase = phase
	return m.Save()
}

// Run carries out a plan that nothing blocks. After an error, the caller decides whether to call Undo.
func (m *Move) Run(ctx context.Context, shown *Plan) error {
	r := m.Record
	if r.ID == "" {
		r.ID, r.Ready, r.Busy, r.Phase = rand.Text(), shown.ready, shown.busy, intake.Copying
	}
	if err := errors.Join(m.Save(), m.removeReaders(ctx)); err != nil {
		return err
	}
	// Most of what can go wrong with a volume does so now, while its application still runs.
	early := slices.DeleteFunc(slices.Clone(shown.volumes), (*volume).isExclusive)
	if err := m.prepare(ctx, shown, early); err != nil {
		return err
	}
	m.Box.Say("Stopping the pods in the source.")
	if err := m.stopSource(ctx); err != nil {
		return err
	}
	plan, err := m.Look(ctx) // with all that the applications have written
	if err == nil {
		err = plan.within(shown)
	}
	if err != nil {
		return err
	}
	if err := m.prepare(ctx, shown, slices.DeleteFunc(slices.Clone(shown.volumes), func(v *volume) bool { return !v.isExclusive() })); err != nil {
		return err
	}
	if err := m.bring(ctx, plan, shown.volumes); err != nil {
		return err
	}
	m.Box.Say("Waiting for what was ready in the source.")
	if err := m.Box.Await(ctx, func() error { return m.checkReady(ctx) }); err != nil {
		return err
	}
	if r.Digests, err = m.digests(ctx); err != nil {
		return err
	}
	return m.enter(intake.Moved)
}

// prepare starts the readers of some volumes, and checks that all that have been measured fit here.
func (m *Move) prepare(ctx context.Context, plan *Plan, some []*volume) error {
	if err := m.startReaders(ctx, some); err != nil {
		return err
	}
	needs := map[string]int64{}
	for _, v := range plan.volumes {
		needs[v.parent] += v.bytes
	}
	return intake.CheckRoom(needs)
}

// bring creates the objects, and fills the claims before anything that could start a pod.
func (m *Move) bring(ctx context.Context, plan *Plan, volumes []*volume) error {
	for _, o := range plan.items {
		if !slices.Contains(m.Record.Objects, o.Entry) {
			m.Record.Objects = append(m.Record.Objects, o.Entry)
		}
	}
	if err := m.Save(); err != nil {
		return err
	}
	c := newCreator(m, plan.items)
	if err := c.create(ctx, stageNamespaces, stageCluster); err != nil {
		return err
	}
	for _, v := range volumes {
		m.Box.Say("Copying %s (%s).", v.key(), printable.Bytes(v.bytes))
		intake.Fit(v.claim, v.bytes)
		if _, err := m.Box.Fill(ctx, v.claim, func(dir string) error { return m.copyVolume(ctx, v, dir) }); err != nil {
			return fmt.Errorf("copy PVC %s: %w", v.key(), err)
		}
		if v.retained {
			if _, err := m.Box.Retain(ctx, v.claim.Namespace, v.claim.Name); err != nil {
				return err
			}
		}
	}
	if err := m.sealSource(ctx); err != nil {
		return err
	}
	if err := m.enter(intake.Starting); err != nil {
		return err
	}
	m.Box.Say("Creating %d objects.", len(plan.items))
	return c.create(ctx, stagePassive, stageWebhooks)
}

func (m *Move) checkReady(ctx context.Context) error {
	notes, err := objects.NotReady(ctx, m.Target, m.Record.Ready)
	if err != nil {
		return intake.Pendingf("%v", err)
	} else if len(notes) > 0 {
		return intake.Pendingf("%s is not ready: %s", notes[0].Ref, notes[0].Text)
	}
	// This covers the pods of operators, whose names may change.
	var busy []string
	for _, ns := range m.Record.Namespaces {
		pods, err := m.Target.CoreV1().Pods(ns).List(ctx, metav1.ListOptions{})
		if err != nil {
			return intake.Pendingf("%v", err)
		}
		for i := range pods.Items {
			busy = append(busy, busyClaims(&pods.Items[i])...)
		}
	}
	for _, claim := range m.Record.Busy {
		if !slices.Contains(busy, claim) {
			return intake.Pendingf("no ready pod has PVC %s; if an operator runs it, install that here first", claim)
		}
	}
	return nil
}

// busyClaims returns the lasting claims of a pod that is ready, and not meant to end.
func busyClaims(pod *corev1.Pod) (keys []string) {
	if pod.Spec.RestartPolicy != corev1.RestartPolicyAlways || !slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	}) {
		return nil
	}
	for name, ephemeral := range volumes.Claims(pod) {
		if !ephemeral {
			keys = append(keys, pod.Namespace+"/"+name)
		}
	}
	return keys
}

func (m *Move) digests(ctx context.Context) (objects.Digests, error) {
	l, err := objects.Read(ctx, m.Target.config, objects.ReadOptions{Namespaces: m.Record.Namespaces})
	if err != nil {
		return nil, err
	}
	return objects.Digest(slices.DeleteFunc(l.Objects, func(o objects.Object) bool { return o.Namespace == "" })), nil
}

// Changes lists the objects here that have changed since the move.
func (m *Move) Changes(ctx context.Context) ([]objects.Change, error) {
	if m.Record.Digests == nil {
		return nil, nil
	}
	now, err := m.digests(ctx)
	return objects.Diff(m.Record.Digests, now), err
}
