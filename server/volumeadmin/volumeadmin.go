// Package volumeadmin serves `skiff volume` and the dashboard's trash. It puts together what the nodes have on
// their disks and what the cluster has in its PersistentVolumes.
//
//	GET  /skiff/v1/volumes/          → Report
//	POST /skiff/v1/volumes/undelete  Order → Outcome: give a volume a claim again
//	POST /skiff/v1/volumes/delete    Order: move an orphaned volume to the trash
//	POST /skiff/v1/volumes/purge     Order: erase a volume that is in the trash
//
// and, with a DataOrder:
//
//	POST backup, restore, move, failover, cancel  → []Ticket
//	POST backups                                  → volumerepo.Catalog
//	POST forget                                   → the location of the repository that was erased
//	POST files, file, images                      → backupjob.Entry values, a file's content, an OCI archive
//	POST namespace                                NamespaceOrder → NamespaceOutcome
//
// These paths are for cluster administrators: whoever may post to them can give any volume to any namespace.
// What nodes answer is not trusted beyond their own disks.
package volumeadmin

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"

	"skiff/internal/protocol/health"
	"skiff/internal/protocol/volumeapi"
	"skiff/server/api/adminapi"
	"skiff/server/backup/nsrestore"
	"skiff/server/backup/volumerepo"
)

// Path is the path of the Report. The names of the orders follow it.
const Path = "/skiff/v1/volumes/"

// Order names a volume by its Node and Name in a Report.
type Order struct {
	Node string `json:"node"`
	Name string `json:"name"`
	// As is the claim that undelete creates, NAMESPACE/NAME. The default is the volume's last claim.
	As string `json:"as,omitempty"`
	// Replace allows undelete to delete a claim with that name, and the pods that use it.
	Replace bool `json:"replace,omitempty"`
}

// Outcome is the answer to an order to undelete.
type Outcome struct {
	// Waiting says what has to happen first, "" if the volume has its claim. Repeat the order until then.
	Waiting string `json:"waiting,omitempty"`
}

// Server serves Path.
type Server struct {
	// Client has all permissions.
	Client       kubernetes.Interface
	Dynamic      dynamic.Interface
	Nodes        volumeapi.Client
	Repositories *volumerepo.Service
	Archives     nsrestore.Reader
	// Record, if not nil, adds to the history.
	Record func(ctx context.Context, kind string, about health.Object, text string)
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch verb := strings.TrimPrefix(r.URL.Path, Path); r.Method + " " + verb {
	case "POST files", "POST file", "POST images":
		if err := s.stream(w, r, verb); err != nil {
			adminapi.WriteError(w, err)
		}
	case "POST backup", "POST restore", "POST move", "POST failover", "POST cancel", "POST backups", "POST forget":
		adminapi.Handler(func(r *http.Request) (any, error) { return s.answerData(r, verb) }).ServeHTTP(w, r)
	case "POST namespace":
		adminapi.Handler(s.restoreNamespace).ServeHTTP(w, r)
	default:
		adminapi.Handler(s.answer).ServeHTTP(w, r)
	}
}

func (s *Server) answerData(r *http.Request, verb string) (any, error) {
	var o DataOrder
	if err := adminapi.Decode(r, &o); err != nil {
		return nil, err
	}
	switch p, err := s.newPlanner(r.Context(), o); {
	case err != nil:
		return nil, err
	case verb == "backups":
		return p.backups(r.Context(), cmp.Or(o.Claims...))
	case verb == "forget":
		return p.forget(r.Context(), cmp.Or(o.Claims...))
	default:
		return p.order(r.Context(), verb)
	}
}

func (s *Server) answer(r *http.Request) (any, error) {
	var do func(context.Context, *found, Order) (any, error)
	var done string
	switch r.Method + " " + strings.TrimPrefix(r.URL.Path, Path) {
	case "GET ":
		return s.report(r.Context())
	case "POST undelete":
		do = s.undelete
	case "POST delete":
		do, done = s.delete, "was moved to the trash"
	case "POST purge":
		do, done = s.purge, "was erased from the trash"
	default:
		return nil, adminapi.ErrMethod(r)
	}
	var o Order
	if err := adminapi.Decode(r, &o); err != nil {
		return nil, err
	}
	v, err := s.find(r.Context(), o)
	if err != nil {
		return nil, err
	}
	result, err := do(r.Context(), v, o)
	if err == nil && done != "" && s.Record != nil {
		s.Record(r.Context(), "Deleted", health.Core("PersistentVolume", "", v.Name), fmt.Sprintf("volume %s of PVC %s/%s %s on node %s", v.Name, v.Namespace, v.Claim, done, o.Node))
	}
	return result, err
}

// found is the volume that an order is about.
type found struct {
	volumeapi.Volume
	node *corev1.Node
	// object is nil if the cluster has no PersistentVolume with this name.
	object *corev1.PersistentVolume
}

func (s *Server) find(ctx context.Context, o Order) (*found, error) {
	node, err := s.Client.CoreV1().Nodes().Get(ctx, o.Node, metav1.GetOptions{})
	if err != nil {
		return nil, err
	}
	inventory, err := s.Nodes.Inventory(ctx, node.Name)
	if err != nil {
		return nil, err
	}
	var v *found
	for _, stored := range inventory.Volumes {
		if stored.Name == o.Name && v == nil {
			v = &found{Volume: stored, node: node}
		}
	}
	if v == nil {
		return nil, refuse("node %s has no volume %s; `skiff volume list --deleted` lists the trash", o.Node, o.Name)
	}
	if v.object, err = s.Client.CoreV1().PersistentVolumes().Get(ctx, v.Name, metav1.GetOptions{}); apierrors.IsNotFound(err) {
		v.object, err = nil, s.checkUnused(ctx, v)
	}
	return v, err
}

// checkUnused returns an error if somebody has written another PersistentVolume for the volume's directory.
func (s *Server) checkUnused(ctx context.Context, v *found) error {
	all, err := s.volumes(ctx)
	if user := userOf(v.Volume, all); user != nil {
		return refuse("the PersistentVolume %s uses the directory of volume %s, so nothing was changed", user.Name, v.Name)
	}
	return err
}

func (s *Server) delete(ctx context.Context, v *found, _ Order) (any, error) {
	if v.object != nil {
		return nil, refuse("volume %s is not orphaned: delete its PVC instead or, if it has none, its PersistentVolume first", v.Name)
	}
	return nil, s.Nodes.Delete(ctx, v.node.Name, volumeapi.Deletion{Path: v.Path})
}

func (s *Server) purge(ctx context.Context, v *found, _ Order) (any, error) {
	if v.Deleted.IsZero() {
		return nil, refuse("volume %s is not in the trash; nothing was erased", v.Name)
	}
	if v.object != nil && !volumeapi.IsReclaimed(v.object) {
		return nil, refuse("the cluster has the PersistentVolume %s again, which needs the data in the trash; nothing was erased", v.Name)
	}
	return nil, s.Nodes.Purge(ctx, v.node.Name, v.Path)
}

// refuse returns the error for an order that does not fit the state of the cluster.
func refuse(format string, args ...any) error {
	return &apierrors.StatusError{ErrStatus: metav1.Status{
		Status: metav1.StatusFailure, Code: http.StatusConflict, Reason: metav1.StatusReasonConflict, Message: fmt.Sprintf(format, args...),
	}}
}
