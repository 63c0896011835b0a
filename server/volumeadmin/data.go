package volumeadmin

import (
	"cmp"
	"context"
	"maps"
	"path/filepath"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"skiff/internal/kube/nodeutil"
	"skiff/internal/protocol/volumeapi"
	"skiff/internal/protocol/volumedata"
	"skiff/server/backup/volumerepo"
)

// DataOrder is an order about the data of claims. The leader carries it out, and shows how far it is in the volumedata.Status.
type DataOrder struct {
	// Claims are NAMESPACE/NAME.
	Claims []string `json:"claims"`
	// Node and Dir are where the data goes. Both may be "".
	Node string `json:"node,omitempty"`
	Dir  string `json:"dir,omitempty"`
	// At selects the last backup up to a time, and Backup one by the beginning of its ID.
	At     time.Time `json:"at,omitzero"`
	Backup string    `json:"backup,omitempty"`
	// As is a new claim to restore to.
	As string `json:"as,omitempty"`
	// Force goes on although pods would not come back by themselves.
	Force bool `json:"force,omitempty"`
	// Lost fails over although the node has the volume.
	Lost bool `json:"lost,omitempty"`
	// Verify reads all backups back after making one.
	Verify bool `json:"verify,omitempty"`
	// File is a path in the volume.
	File string `json:"file,omitempty"`
}

// Ticket says how to follow an order for one claim.
type Ticket struct {
	Claim  string `json:"claim"`
	Volume string `json:"volume"`
	// Transfer is the ID of a transfer. Without one, Backup is the value that volumedata.Backup.Answered has to reach.
	Transfer string `json:"transfer,omitempty"`
	Backup   int    `json:"backup,omitempty"`
}

// planner has what is needed to decide on an order.
type planner struct {
	*Server
	DataOrder
	nodes   []*corev1.Node
	volumes map[string]*corev1.PersistentVolume
	// template has the ID and the generation for the order's transfers.
	template volumedata.Transfer
	// whole is true if the order is for all claims of a namespace.
	whole bool
}

func (s *Server) newPlanner(ctx context.Context, o DataOrder) (*planner, error) {
	generation, err := s.Repositories.Generation()
	nodes, failed := s.Client.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err := cmp.Or(err, failed); err != nil {
		return nil, err
	}
	p := &planner{Server: s, DataOrder: o, template: volumedata.NewTransfer("", generation, volumedata.Place{})}
	for i := range nodes.Items {
		p.nodes = append(p.nodes, &nodes.Items[i])
	}
	if o.Node != "" && p.node(o.Node) == nil {
		return nil, refuse("there is no node %s; `skiff kubectl get nodes` lists them", o.Node)
	}
	p.volumes, err = s.volumes(ctx)
	return p, err
}

func (p *planner) node(name string) *corev1.Node {
	if i := slices.IndexFunc(p.nodes, func(n *corev1.Node) bool { return n.Name == name }); i >= 0 {
		return p.nodes[i]
	}
	return nil
}

// subject is a claim in an order.
type subject struct {
	name types.NamespacedName
	// claim is nil if it does not exist, and pv if it has no volume.
	claim  *corev1.PersistentVolumeClaim
	pv     *corev1.PersistentVolume
	status volumedata.Status
	node   string
	pods   []corev1.Pod
	// transfer is what has been decided.
	transfer volumedata.Transfer
}

func (p *planner) load(ctx context.Context, key string) (_ *subject, err error) {
	v := &subject{transfer: p.template}
	if v.name, err = parseClaim(key); err != nil {
		return nil, err
	}
	claim, err := p.Client.CoreV1().PersistentVolumeClaims(v.name.Namespace).Get(ctx, v.name.Name, metav1.GetOptions{})
	pods, failed := p.Client.CoreV1().Pods(v.name.Namespace).List(ctx, metav1.ListOptions{})
	if err := cmp.Or(ignoreRace(err), failed); err != nil {
		return nil, err
	}
	ref := &corev1.ObjectReference{Namespace: v.name.Namespace, Name: v.name.Name}
	if v.pods = volumedata.Users(&corev1.PersistentVolume{Spec: corev1.PersistentVolumeSpec{ClaimRef: ref}}, pods.Items); err != nil {
		return v, nil
	}
	switch v.claim, v.pv = claim, p.volumes[claim.Spec.VolumeName]; {
	case claim.Spec.VolumeName == "":
	case v.pv == nil || v.pv.Spec.ClaimRef == nil || v.pv.Spec.ClaimRef.UID != claim.UID:
		return nil, refuse("PVC %s is not bound to volume %s, which it names", key, claim.Spec.VolumeName)
	case !volumeapi.IsLocal(v.pv):
		return nil, refuse("PVC %s has no local volume, so Skiff does not handle its data", key)
	default:
		v.status, v.node = volumedata.StatusOf(v.pv), p.nodeOf(v.pv)
	}
	return v, nil
}

func (p *planner) nodeOf(pv *corev1.PersistentVolume) string {
	if n := volumedata.NodeOf(pv, p.nodes); n != nil {
		return n.Name
	}
	return volumeapi.HostnameOf(pv)
}

// order decides for all claims before it changes any.
func (p *planner) order(ctx context.Context, verb string) (tickets []Ticket, err error) {
	plan := map[string]func(context.Context, *subject) error{"backup": p.planBackup, "restore": p.planRestore, "move": p.planMove, "failover": p.planFailover, "cancel": p.planCancel}[verb]
	var subjects []*subject
	for _, key := range slices.Compact(slices.Sorted(slices.Values(p.Claims))) {
		v, err := p.load(ctx, key)
		if err == nil && v.pv == nil && verb != "restore" {
			err = refuse("there is no PVC %s with a volume; `skiff volume list` lists them", key)
		}
		if err == nil {
			err = plan(ctx, v)
		}
		if err != nil {
			return nil, err
		}
		subjects = append(subjects, v)
	}
	for _, v := range subjects {
		if err := p.check(v, subjects); err != nil {
			return nil, err
		}
	}
	for i := 0; err == nil && i < len(subjects); i++ {
		var t Ticket
		t, err = p.submit(ctx, subjects[i], verb)
		tickets = append(tickets, t)
	}
	return tickets, err
}

func (p *planner) planBackup(ctx context.Context, v *subject) error {
	if why := v.pv.Annotations[volumedata.AnnotationUnavailable]; why != "" {
		return refuse("PVC %s is %s", v.name, why)
	}
	if options, err := p.backupOptions(ctx); options == nil {
		return cmp.Or(err, refuse("%v", volumerepo.ErrNoTarget))
	}
	return nil
}

func (p *planner) planCancel(_ context.Context, v *subject) error {
	switch t := v.status.Transfer; {
	case t.ID == "":
		return refuse("PVC %s has no move, restore or failover going on", v.name)
	case t.Phase == volumedata.Activating && (t.To.Node == v.node || t.Error == ""):
		return refuse("it is too late to cancel the %s; what it replaces goes to the trash", t)
	}
	return nil
}

// state asks the volume's node whether it has the volume. answering is that node, "" if it does not answer.
func (p *planner) state(ctx context.Context, v *subject) (answering string, has bool) {
	if v.pv == nil {
		return "", false
	}
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	report, err := p.Repositories.Nodes.Report(ctx, v.node, volumedata.Place{})
	if err != nil {
		return "", false
	}
	return v.node, report.Find(volumedata.NameOf(v.pv)) != nil
}

// wayBack is the advice of status, for an order that is refused.
func (p *planner) wayBack(ctx context.Context, v *subject) string {
	return wayBack(v.name.String(), v.status, func(node string) bool {
		return p.node(node) == nil && p.Repositories.IsServer(node) || p.answers(ctx, node)
	})
}

// directory returns the directory for a volume of a class that comes to a node.
func (p *planner) directory(ctx context.Context, class string) string {
	if c, err := p.Client.StorageV1().StorageClasses().Get(ctx, class, metav1.GetOptions{}); err == nil && p.Dir == "" {
		return c.Parameters["path"]
	}
	return p.Dir
}

func (p *planner) planMove(ctx context.Context, v *subject) error {
	to := volumedata.Place{Node: cmp.Or(p.Node, v.node), Area: volumedata.Replicas, Parent: p.directory(ctx, v.pv.Spec.StorageClassName), Name: volumedata.NameOf(v.pv)}
	if folder := volumeapi.FolderOf(v.pv); folder != "" {
		return refuse("PVC %s is the folder %s, which Skiff does not move: stop its application, back it up, and restore it with --node", v.name, folder)
	}
	if here := filepath.Dir(volumeapi.PathOf(v.pv)); to.Node == v.node && cmp.Or(p.Dir, here) == here {
		return refuse("PVC %s is already in %s on node %s", v.name, here, v.node)
	}
	if _, has := p.state(ctx, v); !has {
		return refuse("node %s does not answer, or lacks the data of PVC %s; %s", v.node, v.name, p.wayBack(ctx, v))
	}
	v.transfer.Kind, v.transfer.To, v.transfer.From.Bytes = volumedata.Move, to, v.status.Backup.Latest.Bytes
	return nil
}

func (p *planner) planFailover(ctx context.Context, v *subject) error {
	t, standby := &v.transfer, v.status.Standby
	switch _, has := p.state(ctx, v); {
	case p.Node != "" && p.Node == v.status.Elsewhere:
		t.Kind, t.To = volumedata.Adopt, volumedata.Place{Node: p.Node, Area: volumedata.Replicas, Name: volumedata.NameOf(v.pv)}
		_, err := p.Nodes.Undelete(ctx, p.Node, "/"+t.To.Name) // it may have been deleted after the move
		return err
	case standby.Time.IsZero() && has:
		return refuse("PVC %s has no complete standby, and its data is on node %s; see `skiff status`", v.name, v.node)
	case standby.Time.IsZero():
		return refuse("PVC %s has no complete standby; %s", v.name, p.wayBack(ctx, v))
	case cmp.Or(p.Node, standby.Node) != standby.Node:
		return refuse("the standby of PVC %s is on node %s", v.name, standby.Node)
	case has && !p.Lost: // nothing needs to be lost
		t.Kind, t.To = volumedata.Move, standby.Place
	default:
		t.Kind, t.To, t.From.Time = volumedata.Failover, standby.Place, standby.Time
	}
	return nil
}

// check returns an error if a transfer would leave the application down.
func (p *planner) check(v *subject, all []*subject) error {
	t := v.transfer
	if t.Kind == "" {
		return nil
	}
	if n := p.node(t.To.Node); n == nil {
		return refuse("node %s has left the cluster", t.To.Node)
	} else if why := volumedata.Misfit(n, v.pods); why != "" && t.To.Node != v.node && (len(v.pods) > 0 && !p.Force && !p.whole || !nodeutil.IsReady(n)) {
		return refuse("the pods of PVC %s could not run on node %s, because %s; %s", v.name, n.Name, why, v.wayToMove("change that, or add --force to take the data there first"))
	}
	if v.pv == nil {
		return nil
	}
	switch running := v.status.Transfer; {
	case v.claim.DeletionTimestamp != nil:
		return refuse("PVC %s has been deleted, and would lose its volume when its pods stop: see `skiff status`", v.name)
	case running.ID != "" && !repeats(t, running) && (t.Kind != volumedata.Restore || running.Error == ""):
		return refuse("PVC %s is busy with the %s: wait, or run `skiff volume cancel %s`", v.name, running, v.name)
	}
	for _, pod := range v.pods {
		if owner := metav1.GetControllerOfNoCopy(&pod); owner == nil && pod.Spec.NodeName != "" && pod.DeletionTimestamp == nil && !p.Force {
			return refuse("pod %s/%s has to be deleted, and no controller would create it again: delete it yourself, or add --force", pod.Namespace, pod.Name)
		}
	}
	for _, other := range volumedata.Companions(v.pv, v.pods, slices.Collect(maps.Values(p.volumes))) {
		along := slices.ContainsFunc(all, func(o *subject) bool { return o.pv == other && o.transfer.To.Node == t.To.Node })
		if along {
			v.transfer.With = append(v.transfer.With, other.Name)
		}
		if ref := other.Spec.ClaimRef; !along && p.nodeOf(other) != t.To.Node && t.To.Node != v.node && !p.Force && !p.whole {
			return refuse("the pods of PVC %s also use %s/%s, and only run where both are: name both, or add --force", v.name, ref.Namespace, ref.Name)
		}
	}
	return nil
}

// repeats reports whether a transfer is the one that is going on.
func repeats(t, running volumedata.Transfer) bool {
	return t.Kind == running.Kind && t.To.Is(running.To) && t.From.ID == running.From.ID
}

func (p *planner) submit(ctx context.Context, v *subject, verb string) (Ticket, error) {
	if v.pv == nil {
		return p.createVolume(ctx, v)
	}
	t := Ticket{Claim: v.name.String(), Volume: v.pv.Name}
	_, err := volumedata.Update(ctx, p.Client.CoreV1().PersistentVolumes(), v.pv.Name, func(_ *corev1.PersistentVolume, s *volumedata.Status) error {
		switch was := v.status; {
		case verb == "backup":
			s.Backup.Requested++
			t.Backup, s.Backup.VerifyAll = s.Backup.Requested, s.Backup.VerifyAll || p.Verify
			return nil
		case s.Transfer.ID != was.Transfer.ID || s.Transfer.Phase != was.Transfer.Phase || s.Last.ID != was.Last.ID:
			return refuse("PVC %s has changed in the meantime: try again", v.name)
		case repeats(v.transfer, s.Transfer) && s.Transfer.Error == "":
		default:
			if s.Transfer.Phase == volumedata.Activating && s.Transfer.To.Node != v.node {
				s.Former = append(s.Former, s.Transfer.To.Node)
			}
			if v.transfer.Empty = s.Transfer.Empty; s.Transfer.ID != "" {
				s.End(volumedata.Canceled)
			}
			if verb != "cancel" {
				s.Transfer = v.transfer
			}
		}
		t.Transfer = s.Transfer.ID
		return nil
	})
	return t, err
}
