package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"

	"skiff/internal/migrate/intake"
	"skiff/internal/migrate/objects"
	"skiff/internal/protocol/volumeapi"
	"skiff/internal/texts"
)

// Plan is what a move would do.
type Plan struct {
	Report intake.Report
	// items are created in this order. They include the claims of volumes.
	items []*item
	// volumes have yet to be copied.
	volumes []*volume
	ready   []objects.Workload
	busy    []string
}

// within returns an error if the plan does more than the one that the user has seen.
func (p *Plan) within(shown *Plan) error {
	if blocks := p.Report[intake.Blocks]; len(blocks) > 0 {
		return errors.New(blocks[0])
	}
	for _, line := range p.Report[intake.Access] {
		if !slices.Contains(shown.Report[intake.Access], line) {
			return fmt.Errorf("the source has changed since the report: %s", line)
		}
	}
	if !slices.EqualFunc(p.volumes, shown.volumes, func(a, b *volume) bool { return a.uid == b.uid && a.key() == b.key() }) {
		return errors.New("the source's PVCs have changed since the report")
	}
	return nil
}

// planner makes a Plan from listings of both clusters.
type planner struct {
	*Plan
	*Move
	source []objects.Object
	here   map[objects.Ref]objects.Object
	// pods are the source's, and nodes are Skiff's.
	pods    []*corev1.Pod
	nodes   []*corev1.Node
	classes intake.Classes
}

// Look reads both clusters, and tries the objects in dry runs. It changes nothing.
func (m *Move) Look(ctx context.Context) (*Plan, error) {
	p := &planner{Plan: &Plan{}, Move: m, here: map[objects.Ref]objects.Object{}}
	if err := p.chooseNamespaces(ctx); err != nil {
		return nil, err
	}
	options := objects.ReadOptions{Namespaces: m.Record.Namespaces}
	source, err := objects.Read(ctx, m.Source.config, options)
	if err != nil {
		return nil, fmt.Errorf("read the source: %w", err)
	}
	here, err := objects.Read(ctx, m.Target.config, options)
	if err != nil {
		return nil, err
	}
	if p.classes, err = m.Box.Classes(ctx); err != nil {
		return nil, err
	}
	for _, unread := range source.Unread {
		if unread.Fate == objects.Cannot {
			p.Report.Add(intake.Blocks, "the kubeconfig may not list %s.%s in the source: use an administrator's", unread.Resource, unread.Group)
		}
	}
	p.load(source.Objects, here.Objects)
	p.checkFences(ctx)
	p.decide()
	if err := p.try(ctx); err != nil {
		return nil, err
	}
	p.checkVolumes(ctx)
	p.conclude()
	return p.Plan, nil
}

func (p *planner) load(source, here []objects.Object) {
	p.source, p.pods, p.nodes = source, objects.All[corev1.Pod](source, "", "pods"), objects.All[corev1.Node](here, "", "nodes")
	for _, o := range here {
		p.here[o.Ref] = o
	}
}

// decide chooses and rewrites the objects.
func (p *planner) decide() {
	p.takeNamespaced()
	p.dropExisting()
	p.takeClaims()
	p.takeClusterScoped()
	p.dropExisting()
	for _, o := range p.items {
		p.fitToNodes(o)
	}
}

func (p *planner) moves(namespace string) bool {
	return slices.Contains(p.Record.Namespaces, namespace)
}

// chooseNamespaces checks the user's choice, or chooses all that are not a part of the source itself.
func (p *planner) chooseNamespaces(ctx context.Context) error {
	list, err := p.Source.CoreV1().Namespaces().List(ctx, metav1.ListOptions{})
	if err != nil {
		return fmt.Errorf("read the source: %w", err)
	}
	all, known := len(p.Record.Namespaces) == 0, []string{}
	for _, ns := range list.Items {
		if known = append(known, ns.Name); !all && !p.moves(ns.Name) || p.Record.ID != "" {
			continue
		}
		if len(validation.IsDNS1123Label(ns.Name)) > 0 { // it names a file here
			return fmt.Errorf("the source has the invalid namespace %q", ns.Name)
		}
		why, err := p.whyStays(ctx, &ns, all)
		switch {
		case err != nil:
			return fmt.Errorf("read the source: %w", err)
		case why != "" && !all:
			return fmt.Errorf("namespace %s cannot move: %s", ns.Name, why)
		case why != "":
			p.Report.Add(intake.Stays, "namespace %s: %s", ns.Name, why)
		case all:
			p.Record.Namespaces = append(p.Record.Namespaces, ns.Name)
		}
	}
	for _, name := range p.Record.Namespaces {
		if !slices.Contains(known, name) {
			return fmt.Errorf("the source has no namespace %s, only %s", name, texts.Some(known, 30))
		}
	}
	if slices.Sort(p.Record.Namespaces); len(p.Record.Namespaces) == 0 {
		return errors.New("the source has no namespace that is left to move")
	}
	return nil
}

func (p *planner) whyStays(ctx context.Context, ns *corev1.Namespace, all bool) (string, error) {
	if slices.Contains([]string{metav1.NamespaceSystem, metav1.NamespacePublic, corev1.NamespaceNodeLease}, ns.Name) {
		return "it is a part of the source's Kubernetes", nil
	} else if ns.DeletionTimestamp != nil {
		return "it is being deleted", nil
	}
	if _, err := p.Source.CoreV1().ResourceQuotas(ns.Name).Get(ctx, fenceQuota, metav1.GetOptions{}); err == nil {
		return "it has been moved before; `skiff migrate undo` takes that back", nil
	}
	pods, err := p.Source.CoreV1().Pods(ns.Name).List(ctx, metav1.ListOptions{})
	if err != nil {
		return "", err
	}
	for _, pod := range pods.Items {
		if all && slices.Contains([]string{"local-path-provisioner", "metallb"}, cmp.Or(pod.Labels["app"], pod.Labels["app.kubernetes.io/name"])) {
			return "Skiff has built in what pod " + pod.Name + " does", nil
		}
		for _, v := range pod.Spec.Volumes {
			if v.HostPath != nil && (strings.Contains(v.HostPath.Path, "/plugins_registry") || strings.Contains(v.HostPath.Path, "cni/net.d")) {
				return "pod " + pod.Name + " is a storage or network driver, which the source needs during the copy", nil
			}
		}
	}
	return "", nil
}

// checkFences checks that the source can be stopped, or still is.
func (p *planner) checkFences(ctx context.Context) {
	for _, ns := range p.Record.Namespaces {
		quotas := p.Source.CoreV1().ResourceQuotas(ns)
		fence, err := quotas.Get(ctx, fenceQuota, metav1.GetOptions{})
		switch {
		case err == nil && fence.Annotations[annotationMove] != p.Record.ID:
			p.Report.Add(intake.Blocks, "another move has stopped namespace %s in the source", ns)
		case err == nil:
		case len(p.Record.Objects) > 0:
			p.Report.Add(intake.Blocks, "namespace %s has been started in the source since the copy began: run `skiff migrate undo`, and move again", ns)
		default:
			if _, err := quotas.Create(ctx, p.newQuota(fenceQuota, corev1.ResourceQuotaScopeNotTerminating), dryRun()); err != nil {
				p.Report.Add(intake.Blocks, "namespace %s cannot be stopped in the source; use an administrator's kubeconfig: %v", ns, err)
			}
		}
	}
}

func (p *planner) takeNamespaced() {
	selects, pods := map[string]bool{}, map[types.UID]bool{}
	for _, s := range objects.All[corev1.Service](p.source, "", "services") {
		selects[s.Namespace+"/"+s.Name] = len(s.Spec.Selector) > 0
	}
	for _, source := range p.source {
		if !p.moves(source.Namespace) && (source.Resource != "namespaces" || source.Group != "" || !p.moves(source.Name)) {
			continue
		}
		o := newItem(source)
		if o.is("secrets") && text(o.was, "type") == string(savedPod) {
			o = savedItem(source)
		}
		switch {
		case o == nil || isDerived(o) || o.is("endpoints") && selects[o.Namespace+"/"+o.Name] || o.is("pods") && pods[o.was.GetUID()]:
		case o.Group == snapshotGroup:
			p.Report.Add(intake.Stays, "%s: the data of snapshots is not copied", o.Ref)
		default:
			p.items, pods[o.was.GetUID()] = append(p.items, o), true
		}
	}
}

// savedItem returns the pod in a Secret of the type savedPod, or nil.
func savedItem(source objects.Object) *item {
	secret := &corev1.Secret{}
	if source.Into(secret) != nil {
		return nil
	}
	pod, err := podIn(secret)
	if err != nil {
		return nil
	}
	return itemOf(pod, "v1", "Pod", "pods")
}

func itemOf(typed any, apiVersion, kind, resource string) *item {
	content, _ := runtime.DefaultUnstructuredConverter.ToUnstructured(typed) // the API's types always convert
	u := &unstructured.Unstructured{Object: content}
	u.SetAPIVersion(apiVersion)
	u.SetKind(kind)
	return newItem(objects.New(u, resource))
}

// isDerived reports whether an object is the bookkeeping of the source or of the move, or has ended.
func isDerived(o *item) bool {
	owner := metav1.GetControllerOf(o.was)
	switch {
	case o.is(kindClaims): // one that is being deleted may still have an application's data
		return volumeapi.IsEphemeral(o.was)
	case o.was.GetDeletionTimestamp() != nil, o.Namespace == metav1.NamespaceDefault && o.Name == "kubernetes":
		return true
	case o.is("pods"):
		phase := corev1.PodPhase(text(o.was, "status", "phase"))
		return owner != nil || phase == corev1.PodSucceeded || phase == corev1.PodFailed || o.was.GetLabels()[readerLabel] != ""
	case o.is("endpointslices.discovery.k8s.io"):
		return owner != nil && owner.APIVersion == "v1" || o.was.GetLabels()["kubernetes.io/service-name"] == "kubernetes"
	case o.is("configmaps"):
		return o.Name == "kube-root-ca.crt"
	case o.is("resourcequotas"):
		return o.was.GetAnnotations()[annotationMove] != "" || o.Name == fenceQuota || o.Name == sealQuota
	case o.is("ciliumendpoints.cilium.io", "leases.coordination.k8s.io", "csistoragecapacities.storage.k8s.io", "podcertificaterequests.certificates.k8s.io"):
		return true
	}
	return o.is("resourceclaims.resource.k8s.io") && owner != nil
}

// isOurs reports whether an interrupted run of this move may have created an object.
func (p *planner) isOurs(ref objects.Ref) bool {
	return slices.ContainsFunc(p.Record.Objects, func(e Entry) bool { return e.Ref == ref })
}

// dropExisting leaves out the items that exist here.
func (p *planner) dropExisting() {
	p.keep(func(o *item) bool {
		existing, exists := p.here[o.Ref]
		if !exists || p.isOurs(o.Ref) {
			return true
		}
		same := maps.Equal(objects.Digest([]objects.Object{existing}), objects.Digest([]objects.Object{objects.New(o.was, o.Resource)}))
		switch {
		case o.is("namespaces"):
			p.Report.Add(intake.Access, "namespace %s exists here: it keeps its labels, and the pods that come can use its Secrets and service accounts", o.Name)
		case o.isDefaultAccount() && o.was.Object["imagePullSecrets"] == nil:
		case same && !o.is(kindClaims):
		case o.Namespace == "" && !o.is("persistentvolumes") || o.isDefaultAccount() || p.KeepExisting:
			p.Report.Add(intake.Stays, "%s: the one that exists here is used, as it is", o.Ref)
		default:
			p.Report.Add(intake.Blocks, "%s exists here, and is never overwritten: delete it, or use it as it is with --keep-existing", o.Ref)
		}
		return false
	})
}

// keep removes the other items, and the ReplicaSets, revisions and Jobs of those.
func (p *planner) keep(chosen func(*item) bool) {
	gone := map[types.UID]bool{}
	var kept []*item
	for _, o := range p.items {
		if chosen(o) {
			kept = append(kept, o)
		} else {
			gone[o.was.GetUID()] = true
		}
	}
	p.items = slices.DeleteFunc(kept, func(o *item) bool {
		owner := workloadOwner(o.was)
		return owner != nil && gone[owner.UID] && stageOf(o.Entry) >= stageRevisions
	})
}

// conclude orders the items, and completes the report.
func (p *planner) conclude() {
	// A Service that gets a new address or port could get one that another is to keep.
	renewed := func(o *item) int { return len(lostBy(o)) }
	slices.SortStableFunc(p.items, func(a, b *item) int {
		return cmp.Or(cmp.Compare(stageOf(a.Entry), stageOf(b.Entry)), cmp.Compare(a.kind(), b.kind()), cmp.Compare(renewed(a), renewed(b)))
	})
	p.describe()
	comes := map[objects.Ref]*item{}
	for _, o := range p.items {
		comes[o.Ref] = o
	}
	for _, w := range objects.Ready(p.source) {
		if o := comes[w.Ref]; o != nil && p.expect(o, &w) {
			p.ready = append(p.ready, w)
		}
	}
	for _, pod := range p.pods {
		for _, key := range busyClaims(pod) {
			// The replicas of a workload may not all fit here; expect has dealt with that.
			if workloadOwner(pod) == nil && slices.ContainsFunc(p.volumes, func(v *volume) bool { return v.key() == key }) {
				p.busy = append(p.busy, key)
			}
		}
	}
}
