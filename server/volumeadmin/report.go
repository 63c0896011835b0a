package volumeadmin

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/kube/nodeutil"
	"skiff/internal/protocol/volumeapi"
	"skiff/internal/protocol/volumedata"
)

const (
	// nodeTimeout bounds the requests to all nodes, and concurrency their number at a time.
	nodeTimeout, concurrency = 4 * time.Second, 16
	// maxProblems is the number of problems that one node can report, and that of displaced volumes.
	maxProblems = 10
)

// State is the phase of a volume's PersistentVolume, or one of the following.
type State string

const (
	// Deleted volumes are in the trash.
	Deleted State = "Deleted"
	// Orphaned volumes are on a node, but have no PersistentVolume. They stay until somebody decides.
	Orphaned State = "Orphaned"
	// Missing volumes have a PersistentVolume, but their node does not have them.
	Missing State = "Missing"
	// Unknown volumes have a PersistentVolume whose node does not answer, or lacks a disk.
	Unknown State = "Unknown"
)

// Volume is a local volume.
type Volume struct {
	volumeapi.Volume
	Node  string `json:"node"`
	State State  `json:"state"`
	// NoTrash is true if its node erases volumes at once.
	NoTrash bool `json:"noTrash,omitempty"`
	// Chosen is true if its PersistentVolume has volumeapi.AnnotationChosen.
	Chosen bool `json:"chosen,omitempty"`
	// Folder is the volumeapi.AnnotationFolder of its PersistentVolume.
	Folder string `json:"folder,omitempty"`
	// Protected is true if it has a claim that has not opted out of backups.
	Protected bool              `json:"protected,omitempty"`
	Data      volumedata.Status `json:"data,omitzero"`

	// deserted is true if its node has left the cluster.
	deserted bool
}

// ClaimKey returns NAMESPACE/NAME of the volume's claim, or of its last one.
func (v *Volume) ClaimKey() string { return v.Namespace + "/" + v.Claim }

// Report lists the local volumes of the cluster.
type Report struct {
	// Volumes are sorted by their claims.
	Volumes []Volume `json:"volumes"`
	// Unasked maps the nodes whose volumes are not known to the reason.
	Unasked  map[string]string   `json:"unasked,omitempty"`
	Problems []volumeapi.Problem `json:"problems"`
	// Backups says in one line which volumes are backed up, "" if there are none.
	Backups string `json:"backups,omitempty"`

	nodes int
}

// answer is what a node has said.
type answer struct {
	node *corev1.Node
	volumeapi.Inventory
	err error
}

// objects has the cluster's objects. PersistentVolumes are read before and after the nodes are asked, so that one
// that comes or goes meanwhile is neither orphaned nor missing.
type objects struct {
	before, after map[string]*corev1.PersistentVolume
	// awaited are the names of the volumes that are being provisioned.
	awaited map[string]bool
	// claims are the claims by NAMESPACE/NAME.
	claims map[string]*corev1.PersistentVolumeClaim
	// reachable reports whether the backups and standbys on a node can be read.
	reachable func(node string) bool
}

func (s *Server) report(ctx context.Context) (*Report, error) {
	var o objects
	var err error
	if o.before, err = s.volumes(ctx); err != nil {
		return nil, err
	}
	answers, err := s.askNodes(ctx)
	if err != nil {
		return nil, err
	}
	claims, err := s.Client.CoreV1().PersistentVolumeClaims("").List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	o.setClaims(claims.Items)
	if o.after, err = s.volumes(ctx); err != nil {
		return nil, err
	}
	classes, err := s.Client.StorageV1().StorageClasses().List(ctx, metav1.ListOptions{})
	options, failed := s.backupOptions(ctx)
	if err := cmp.Or(err, failed); err != nil {
		return nil, err
	}
	o.reachable = func(node string) bool {
		i := slices.IndexFunc(answers, func(a answer) bool { return a.node.Name == node })
		return i >= 0 && answers[i].err == nil || i < 0 && s.Repositories.IsServer(node)
	}
	r := compare(answers, o)
	r.addProtection(o, classes.Items, options)
	return r, nil
}

func (s *Server) volumes(ctx context.Context) (map[string]*corev1.PersistentVolume, error) {
	list, err := s.Client.CoreV1().PersistentVolumes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	byName := make(map[string]*corev1.PersistentVolume, len(list.Items))
	for i := range list.Items {
		byName[list.Items[i].Name] = &list.Items[i]
	}
	return byName, nil
}

func (o *objects) setClaims(list []corev1.PersistentVolumeClaim) {
	o.awaited, o.claims = map[string]bool{}, map[string]*corev1.PersistentVolumeClaim{}
	for i := range list {
		c := &list[i]
		o.claims[c.Namespace+"/"+c.Name], o.awaited[volumeapi.NameFor(c)] = c, c.Spec.VolumeName == ""
	}
}

func (s *Server) askNodes(ctx context.Context) ([]answer, error) {
	nodes, err := s.Client.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	answers := make([]answer, len(nodes.Items))
	var group errgroup.Group
	group.SetLimit(concurrency)
	for i := range answers {
		a := &answers[i]
		a.node = &nodes.Items[i]
		if c := nodeutil.ReadyCondition(a.node); c == nil || c.Status == corev1.ConditionUnknown {
			a.err = errors.New("it has stopped reporting")
			continue
		}
		group.Go(func() error {
			a.Inventory, a.err = s.Nodes.Inventory(ctx, a.node.Name)
			return nil
		})
	}
	return answers, group.Wait()
}

// compare returns the report for what the nodes and the cluster have.
func compare(answers []answer, o objects) *Report {
	r := &Report{Volumes: []Volume{}, Unasked: map[string]string{}, Problems: []volumeapi.Problem{}, nodes: len(answers)}
	hosts, listed := map[string]*answer{}, map[string]bool{}
	for i := range answers {
		a := &answers[i]
		if hosts[volumeapi.Hostname(a.node)] = a; a.err != nil {
			r.Unasked[a.node.Name] = a.err.Error()
			continue
		}
		a.Problems = append(a.Problems, o.withoutCopies(a)...)
		for _, stored := range a.Volumes {
			if v, ok := o.classify(a.node, stored); ok {
				v.NoTrash = a.NoTrash
				r.Volumes = append(r.Volumes, v)
				listed[v.Node+"/"+v.Name] = true
			}
		}
		for _, p := range a.Problems[:min(len(a.Problems), maxProblems)] {
			r.Problems = append(r.Problems, o.fromNode(a.node, p))
		}
	}
	for name, pv := range o.after {
		if !volumeapi.IsLocal(pv) || o.before[name] == nil || volumeapi.IsReclaimed(pv) {
			continue
		}
		v := Volume{Name: name, Path: volumeapi.PathOf(pv), Node: volumeapi.HostnameOf(pv), State: Unknown}
		if a := hosts[v.Node]; a != nil {
			if v.Node = a.node.Name; a.err == nil && !a.Incomplete {
				v.State = Missing
			}
		} else {
			v.deserted, r.Problems = true, append(r.Problems, stranded(v.claimedAs(pv), answers)...)
		}
		if !listed[v.Node+"/"+name] {
			r.Volumes = append(r.Volumes, v.claimedAs(pv))
		}
	}
	slices.SortFunc(r.Volumes, func(a, b Volume) int {
		return cmp.Or(cmp.Compare(a.ClaimKey(), b.ClaimKey()), a.Deleted.Compare(b.Deleted), cmp.Compare(a.Name, b.Name))
	})
	r.Problems = append(r.Problems, slices.Concat(o.unmatched(r.Volumes), o.unfinished(r.Volumes), o.displaced(r.Volumes))...) // in JSON, never null
	return r
}

// classify returns the state of a volume that a node has. It reports false for one that is just being created or
// deleted, or that belongs to another node with the same directory on a file server.
func (o objects) classify(node *corev1.Node, stored volumeapi.Volume) (Volume, bool) {
	v, pv := Volume{Volume: stored, Node: node.Name}, o.after[stored.Name]
	switch {
	case !stored.Deleted.IsZero() && (pv == nil || volumeapi.IsReclaimed(pv) || volumeapi.HostnameOf(pv) != volumeapi.Hostname(node)):
		v.State = Deleted
	case pv == nil && userOf(stored, o.after) != nil:
		pv = userOf(stored, o.after)
		v.State = State(pv.Status.Phase)
		return v.claimedAs(pv), true
	case pv == nil:
		v.State = Orphaned
		return v, o.before[v.Name] == nil && !o.awaited[v.Name]
	default:
		v.State = State(pv.Status.Phase)
		return v.claimedAs(pv), volumeapi.HostnameOf(pv) == volumeapi.Hostname(node)
	}
	return v, true
}

// userOf returns a PersistentVolume for the directory of a volume that is not in the trash, nil if there is none.
func userOf(v volumeapi.Volume, all map[string]*corev1.PersistentVolume) *corev1.PersistentVolume {
	for _, pv := range all {
		if v.Deleted.IsZero() && volumeapi.Reaches(pv, path.Base(v.Path)) {
			return pv
		}
	}
	return nil
}

// claimedAs returns the volume with the claim that its PersistentVolume names, if it does.
func (v Volume) claimedAs(pv *corev1.PersistentVolume) Volume {
	if ref := pv.Spec.ClaimRef; ref != nil {
		v.Namespace, v.Claim = ref.Namespace, ref.Name
	}
	v.Chosen, v.Folder, v.Data = volumeapi.IsChosen(pv), volumeapi.FolderOf(pv), volumedata.StatusOf(pv)
	return v
}
