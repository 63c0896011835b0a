package objects

import (
	"cmp"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
)

// Fate is what becomes of an object.
type Fate int

const (
	// Comes means that Skiff gets the object.
	Comes Fate = iota
	// Replaced means that a built-in part does its work.
	Replaced
	// Remade is for bookkeeping, and for what only follows from a replaced object. It is not worth a line in a report.
	Remade
	// Cannot means that the object stays behind, and nothing takes its place.
	Cannot
)

// The parts of k3s, for Note.By.
const (
	byTraefik   = "Traefik"
	byServiceLB = "ServiceLB"
	byLocalPath = "local-path"
	byCoreDNS   = "CoreDNS"
	byMetrics   = "metrics-server"
	byHelm      = "helm-controller"
	byK3s       = "k3s"
	byUpstream  = "Kubernetes"
)

// Note says something about an object.
type Note struct {
	Ref
	Fate Fate
	// By is the part of k3s that an object belongs to if it is Replaced or Remade.
	By string
	// Text is for the user, and follows the object's name. It may be empty.
	Text string
}

// Options configure Decide.
type Options struct {
	// VolumePath returns the new directory of a local-path volume, on any node. With nil or "", it keeps its path.
	VolumePath func(Volume) string
	// VolumeDir is where new volumes of the class local-path belong, "" for Skiff's default directory.
	VolumeDir string
	// ClusterDomain is cluster.local if it is empty.
	ClusterDomain string
}

// Volume is a PersistentVolume of the local-path provisioner.
type Volume struct {
	// Node is "" for a volume that all nodes share. NewPath is Path if it stays.
	Name, Node, Path, NewPath string
	// Namespace and Claim are empty if it has no claim.
	Namespace, Claim string
}

// Setting is a key of Skiff's configuration that objects ask for.
type Setting struct {
	Key string
	// Values are added to those of a list.
	Values []string
	// From names the object.
	From string
}

// Plan says what becomes of a cluster's objects.
type Plan struct {
	// Objects come, and are rewritten for Skiff.
	Objects []Object
	// Notes has an entry for each object that does not come, and says what the user must know of those that do.
	Notes   []Note
	Volumes []Volume
	// Obstacles come, but are certain to fail in Skiff. Their texts say what to change in k3s first.
	Obstacles []Note
	// Ready are the workloads that come and were ready.
	Ready    []Workload
	Settings []Setting
	// Revision is that of the Listing.
	Revision int64

	// aggregated are the APIs whose objects may exist although the plan lacks them.
	aggregated map[schema.GroupVersion]bool
}

// entry is an object while its fate is decided.
type entry struct {
	Object
	meta *metav1.ObjectMeta
	fate Fate
	// by and why are for the Note.
	by, why string
}

func (e *entry) comes() bool { return e != nil && e.fate == Comes }

// decider has the state of Decide.
type decider struct {
	Options
	*Plan
	entries []*entry
	byRef   map[Ref]*entry
	byUID   map[types.UID]*entry
	pods    []*corev1.Pod
	nodes   []*corev1.Node
	// otherHelm is set if the user has installed a controller for HelmCharts.
	otherHelm bool
	// keepsTraefik is set if the Traefik of k3s comes along, and replacesTraefik if the built-in proxy takes its place.
	keepsTraefik, replacesTraefik bool
}

// Decide returns the plan for the objects of a k3s cluster. It does not change the listing.
func Decide(l *Listing, options Options) (*Plan, error) {
	options.ClusterDomain = cmp.Or(options.ClusterDomain, "cluster.local")
	d := &decider{
		Options: options, Plan: &Plan{Revision: l.Revision, aggregated: l.aggregated()}, byRef: map[Ref]*entry{}, byUID: map[types.UID]*entry{},
		pods: All[corev1.Pod](l.Objects, "", "pods"), nodes: All[corev1.Node](l.Objects, "", "nodes"),
	}
	for _, o := range l.Objects {
		e := &entry{Object: o, meta: o.Meta()}
		for i := range e.meta.ManagedFields {
			e.meta.ManagedFields[i].FieldsV1 = nil // most of an object's size
		}
		d.entries, d.byRef[o.Ref], d.byUID[o.UID] = append(d.entries, e), e, e
	}
	if d.find("namespaces", "", metav1.NamespaceSystem) == nil {
		return nil, fmt.Errorf("the cluster has no namespace %s: wait until it has started", metav1.NamespaceSystem)
	}
	d.classify()
	d.adoptReleases()
	var before []Object
	for _, e := range d.entries {
		if e.comes() {
			before = append(before, e.Object)
			d.rewrite(e)
		}
		if !e.comes() {
			d.Notes = append(d.Notes, Note{e.Ref, e.fate, e.by, e.why})
		}
	}
	d.Ready = Ready(before)
	d.Plan.secure()
	return d.Plan, nil
}

func (d *decider) find(resource, namespace, name string) *entry {
	gr := schema.ParseGroupResource(resource)
	return d.byRef[Ref{gr.Group, gr.Resource, namespace, name}]
}

// all returns the objects of the resources.
func (d *decider) all(resources ...string) (found []*entry) {
	for _, e := range d.entries {
		if e.Is(resources...) {
			found = append(found, e)
		}
	}
	return found
}

// warn tells the user something about an object that comes.
func (p *Plan) warn(r Ref, format string, args ...any) {
	if n := (Note{Ref: r, Text: fmt.Sprintf(format, args...)}); !slices.Contains(p.Notes, n) {
		p.Notes = append(p.Notes, n)
	}
}

func (p *Plan) ask(from Ref, key string, values ...string) {
	p.Settings = append(p.Settings, Setting{key, values, from.String()})
}

// Without returns a copy of the plan that lacks some objects, and whose other objects do not suffer from that. Its
// Notes only say what has changed for them.
func (p *Plan) Without(refused []Note) *Plan {
	gone := map[Ref]bool{}
	for _, n := range refused {
		gone[n.Ref] = true
	}
	next := *p
	next.Notes, next.Objects = nil, slices.DeleteFunc(slices.Clone(p.Objects), func(o Object) bool { return gone[o.Ref] })
	next.secure()
	return &next
}

// secure sees to it that nothing is deleted because something else is missing: the garbage collector deletes objects
// without their owners, and a volume is reclaimed without its claim.
func (p *Plan) secure() {
	present := map[types.UID]bool{}
	for _, o := range p.Objects {
		present[o.UID] = true
	}
	isMissing := func(owner metav1.OwnerReference) bool {
		gv, _ := schema.ParseGroupVersion(owner.APIVersion) // it was validated
		return !present[owner.UID] && !p.aggregated[gv]
	}
	for i, o := range p.Objects {
		if slices.ContainsFunc(o.Meta().OwnerReferences, isMissing) {
			u := o.Unstructured()
			u.SetOwnerReferences(slices.DeleteFunc(u.GetOwnerReferences(), isMissing))
			p.Objects[i] = New(u, o.Resource)
			if o.Is("pods", "replicasets.apps", "statefulsets.apps", "deployments.apps", "persistentvolumeclaims") {
				p.warn(o.Ref, "its owner does not come, so delete it yourself when you no longer need it")
			}
		}
		if !o.Is("persistentvolumes") {
			continue
		}
		u := p.Objects[i].Unstructured()
		claim := types.UID(text(u.Object, "spec", "claimRef", "uid"))
		released := slices.Contains([]string{string(corev1.VolumeReleased), string(corev1.VolumeFailed)}, text(u.Object, "status", "phase"))
		if policy := text(u.Object, "spec", "persistentVolumeReclaimPolicy"); claim != "" && !present[claim] && !released && policy != string(corev1.PersistentVolumeReclaimRetain) {
			set(u, string(corev1.PersistentVolumeReclaimRetain), "spec", "persistentVolumeReclaimPolicy")
			p.Objects[i] = New(u, o.Resource)
			p.warn(o.Ref, "its PersistentVolumeClaim does not come, so it gets the reclaim policy Retain")
		}
	}
}
