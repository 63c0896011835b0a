package volumeadmin

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/utils/ptr"

	"skiff/internal/host/memory"
	"skiff/internal/protocol/volumedata"
	"skiff/server/backup"
	"skiff/server/backup/nsrestore"
	"skiff/server/backup/volumerepo"
)

// NamespaceOrder restores the objects and volumes of a namespace into the running cluster. In a request, an archive may
// follow its JSON. Without one, the newest of the regular ones that has the namespace is used.
type NamespaceOrder struct {
	Namespace string `json:"namespace"`
	// As is the namespace to restore to, and Node the node for new volumes. Both may be "".
	As   string `json:"as,omitempty"`
	Node string `json:"node,omitempty"`
	// At, if set, excludes later backups.
	At time.Time `json:"at,omitzero"`
	// Replace also restores the data of claims that exist.
	Replace bool `json:"replace,omitempty"`
	// Passphrase is tried besides those that the server knows, and Directory on the server besides backup-to.
	Passphrase string `json:"passphrase,omitempty"`
	Directory  string `json:"directory,omitempty"`
}

// NamespaceOutcome is the answer to a NamespaceOrder. Repeating the order does what has failed.
type NamespaceOutcome struct {
	// Time is that of the archive.
	Time time.Time `json:"time"`
	// Created and Existing count objects. The latter are not changed.
	Created  int      `json:"created"`
	Existing int      `json:"existing"`
	Notes    []string `json:"notes,omitempty"`
	Failures []string `json:"failures,omitempty"`
	Tickets  []Ticket `json:"tickets,omitempty"`
}

type namespaceRestore struct {
	*planner
	order NamespaceOrder
	NamespaceOutcome
	objects []nsrestore.Object
}

func (s *Server) restoreNamespace(r *http.Request) (any, error) {
	n, ctx := &namespaceRestore{}, context.WithoutCancel(r.Context())
	head := json.NewDecoder(io.LimitReader(r.Body, 64<<10))
	err := head.Decode(&n.order)
	if n.order.As = cmp.Or(n.order.As, n.order.Namespace); err != nil || len(validation.IsDNS1123Label(n.order.As)) > 0 {
		return nil, apierrors.NewBadRequest(fmt.Sprintf("%q is not the name of a namespace", n.order.As))
	}
	if n.planner, err = s.newPlanner(ctx, DataOrder{Node: n.order.Node}); err != nil {
		return nil, err
	}
	defer memory.ReleaseAfterWork()
	if err := n.read(ctx, bufio.NewReader(io.MultiReader(head.Buffered(), r.Body))); err != nil {
		return nil, err
	}
	if ns, err := s.Client.CoreV1().Namespaces().Get(ctx, n.order.As, metav1.GetOptions{}); err == nil && ns.DeletionTimestamp != nil {
		return nil, refuse("namespace %s is still being deleted: try again when it is gone, or use --as", ns.Name)
	}
	n.objects = slices.DeleteFunc(n.objects, func(o nsrestore.Object) bool {
		rival := n.order.As != n.order.Namespace && o.ClaimsHosts()
		if rival {
			n.Notes = append(n.Notes, fmt.Sprintf("%s %s was left out, because the copy could take over the host names of the original.", o.GetKind(), o.GetName()))
		}
		return rival
	})
	creator := nsrestore.Creator{Client: s.Dynamic, From: n.order.Namespace, To: n.order.As, Claim: n.claim}
	for o, err := range creator.Create(ctx, n.objects) {
		switch {
		case err == nil:
			if n.Created++; o.GetKind() == "RoleBinding" {
				n.Notes = append(n.Notes, fmt.Sprintf("RoleBinding %s grants its rights again.", o.GetName()))
			}
		case apierrors.IsAlreadyExists(err):
			n.Existing++
		default:
			n.Failures = append(n.Failures, oneLine(fmt.Sprintf("%s %s: %v", o.GetKind(), o.GetName(), err)))
		}
	}
	return n.NamespaceOutcome, nil
}

func (n *namespaceRestore) passphrases() []string {
	return slices.DeleteFunc([]string{n.order.Passphrase}, func(p string) bool { return p == "" })
}

func (n *namespaceRestore) read(ctx context.Context, body *bufio.Reader) (err error) {
	extract := func(a *backup.Archive) (found bool, err error) {
		n.Time = a.Header.Time
		n.objects, err = n.Archives.Read(ctx, a, n.order.Namespace)
		return len(n.objects) > 0, err
	}
	if _, empty := body.Peek(2); empty != nil {
		err = n.Repositories.EachArchive(ctx, cmp.Or(n.order.At, time.Now().AddDate(100, 0, 0)), extract)
	} else if a, failed := backup.OpenBounded(body, append(n.passphrases(), n.Repositories.Passphrases(backup.Target{})...)...); failed != nil {
		return refuse("%v; for that of another cluster, use --backup-passphrase-file", failed)
	} else {
		_, err = extract(a)
	}
	switch {
	case len(n.objects) == 0 && err != nil:
		return refuse("no backup with the namespace %s can be read: %v", n.order.Namespace, err)
	case len(n.objects) == 0:
		return refuse("no backup of this cluster has the namespace %s; for that of another, name its file. `skiff volume backups` lists the data that there is", n.order.Namespace)
	case err != nil:
		n.Notes = append(n.Notes, oneLine(fmt.Sprintf("There may be a newer backup: %v", err)))
	}
	return nil
}

// claim creates a claim with the data that a volume has had. It reports false for one that is to be created empty.
func (n *namespaceRestore) claim(ctx context.Context, claim *corev1.PersistentVolumeClaim, volume string) (bool, error) {
	key := claim.Namespace + "/" + claim.Name
	exists := apierrors.NewAlreadyExists(corev1.Resource("persistentvolumeclaims"), claim.Name)
	present, err := n.Client.CoreV1().PersistentVolumeClaims(claim.Namespace).Get(ctx, claim.Name, metav1.GetOptions{})
	if err == nil && present.Spec.VolumeName != "" && !n.order.Replace {
		n.Notes = append(n.Notes, fmt.Sprintf("PVC %s exists, and keeps its data. To restore that as well, add --replace.", key))
		return true, exists
	}
	from, err := n.backupOf(ctx, claim, volume)
	if from.ID.IsZero() {
		return err != nil, err
	}
	v, err := n.load(ctx, key)
	if err != nil {
		return true, err
	}
	near, _ := n.state(ctx, v)
	if v.claim = cmp.Or(v.claim, claim); len(v.pods) == 0 {
		v.pods = nsrestore.Templates(n.objects, claim.Name)
	}
	if err := n.placeRestore(ctx, v, from, near); err != nil {
		return true, err
	}
	n.whole = true
	if err := n.check(v, nil); err != nil {
		return true, err
	}
	ticket, err := n.submit(ctx, v, "restore")
	if err != nil {
		return true, err
	}
	if n.Tickets = append(n.Tickets, ticket); v.claim != claim {
		return true, exists
	}
	return true, nil
}

// backupOf returns the backup of a volume. It is zero without an error if the claim has opted out.
func (n *namespaceRestore) backupOf(ctx context.Context, claim *corev1.PersistentVolumeClaim, volume string) (none volumedata.Saved, err error) {
	found, err := n.Repositories.Find(ctx, volumerepo.Query{Prefix: volumerepo.Volumes, Volume: volume, Directory: n.order.Directory, Passphrases: n.passphrases()})
	// A tenant can name any volume in a claim.
	list := slices.DeleteFunc(found.Backups, func(b volumedata.Saved) bool {
		return b.Namespace != n.order.Namespace || !n.order.At.IsZero() && b.Time.Truncate(time.Second).After(n.order.At)
	})
	if len(list) > 0 {
		last, key := list[len(list)-1], n.order.Namespace+"/"+claim.Name
		all, _ := n.backups(ctx, key)
		if n.order.At.IsZero() && slices.ContainsFunc(all.Backups, func(b volumedata.Saved) bool { return b.Volume != last.Volume && b.Bytes > 2*last.Bytes }) {
			return none, fmt.Errorf("it has had a larger volume, so this one may have been empty: choose a time with --at, see `skiff volume backups %s`", key)
		} else if hasOtherVolumes(all.Backups, last) {
			n.Notes = append(n.Notes, fmt.Sprintf("PVC %s has had other volumes as well: see `skiff volume backups %[1]s`.", key))
		}
		return last, nil
	}
	class, _ := n.Client.StorageV1().StorageClasses().Get(ctx, ptr.Deref(claim.Spec.StorageClassName, ""), metav1.GetOptions{})
	if policy, _ := volumedata.PolicyOf(cmp.Or(class, &storagev1.StorageClass{}).Parameters, claim.Annotations); policy.NoBackup {
		n.Notes = append(n.Notes, fmt.Sprintf("PVC %s/%s is not backed up, so it gets no data.", claim.Namespace, claim.Name))
		return none, nil
	}
	return none, cmp.Or(err, fmt.Errorf("no backup of its data was found, so its pods wait: see `skiff volume list --deleted`, or create an empty PVC. %s", cmp.Or(found.Unread...)))
}
