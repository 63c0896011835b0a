package manifests

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path"
	"strconv"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/metadata"

	"skiff/internal/protocol/compose"
	"skiff/server/api/adminapi"
	"skiff/server/manifests/fileset"
)

const (
	// Path is where administrators get an Overview (GET), get the content of the file in the parameter "name"
	// (POST), remove the files in it (DELETE), and have all files applied again, after storing this server's
	// copies of the applications in it (PUT). Content needs more than GET,
	// because roles that only monitor a cluster often have that for all paths, and manifests contain Secrets.
	Path = "/skiff/v1/manifests"
	// StaticPath is the prefix of the files of the folder static, as in k3s.
	StaticPath = "/" + fileset.Static
)

// Cluster gives access to the cluster's files, on any server.
type Cluster struct {
	Set fileset.Set
	// Client, Dynamic and Metadata are administrators.
	Client   kubernetes.Interface
	Dynamic  dynamic.Interface
	Metadata metadata.Interface
	// IsServer reports whether a name is that of a server of the cluster, even if it is down.
	IsServer func(name string) bool
	// Sync stores the changes in this server's folders.
	Sync func(context.Context) error
	// Confirm stores this server's copy of an application.
	Confirm func(ctx context.Context, name string) error
}

// ServeHTTP serves Path and StaticPath.
func (c *Cluster) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if err := c.serve(w, r); err != nil {
		adminapi.WriteError(w, err)
	}
}

func (c *Cluster) serve(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	unsynced := c.Sync(ctx) // the stored files can be used in any case
	switch static := strings.HasPrefix(r.URL.Path, StaticPath); {
	case static && r.Method == http.MethodGet:
		return c.send(ctx, w, r.URL.Path[1:])
	case static:
	case r.Method == http.MethodPost:
		return c.send(ctx, w, FullName(r.URL.Query().Get("name")))
	case r.Method == http.MethodPut:
		return c.reapply(ctx, r.URL.Query()["name"])
	case r.Method == http.MethodDelete:
		return c.remove(ctx, r.URL.Query()["name"])
	case r.Method == http.MethodGet:
		o, err := c.overview(ctx, unsynced)
		if err != nil {
			return err
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(o) // the client has disconnected
		return nil
	}
	return adminapi.ErrMethod(r)
}

func (c *Cluster) reapply(ctx context.Context, applications []string) error {
	for _, name := range applications {
		err := c.Confirm(ctx, ApplicationName(name))
		if _, refused := errors.AsType[*compose.Refusal](err); refused {
			return apierrors.NewBadRequest(err.Error())
		} else if err != nil {
			return err
		}
	}
	return c.Set.Touch(ctx)
}

// ApplicationName returns the name in the set of an application, given its folder or its Compose file.
func ApplicationName(name string) string {
	if name = path.Clean(FullName(name)); compose.IsFile(name) {
		name = path.Dir(name)
	}
	return fileset.ApplicationName(name)
}

// Forget deletes the report and the unfinished upload of a server that was removed from the cluster. Its files stay.
func (c *Cluster) Forget(ctx context.Context, server string) error {
	return errors.Join(c.Set.SetReport(ctx, server, nil), c.Set.Abort(ctx, server))
}

// FullName returns the name of a file in the set. Users may leave out the folder of a manifest.
func FullName(name string) string {
	if strings.HasPrefix(name, fileset.Manifests) || strings.HasPrefix(name, fileset.Static) {
		return name
	}
	return fileset.Manifests + name
}

func notFound(name string) error {
	return &apierrors.StatusError{ErrStatus: metav1.Status{
		Status: metav1.StatusFailure, Code: http.StatusNotFound, Reason: metav1.StatusReasonNotFound,
		Message: fmt.Sprintf("the cluster has no file %s; `skiff manifest list` shows its files", name),
	}}
}

func (c *Cluster) send(ctx context.Context, w http.ResponseWriter, name string) error {
	files, err := c.Set.Files(ctx)
	if err != nil {
		return err
	}
	f := files.Get(name)
	if !f.Stored() {
		return notFound(name)
	}
	w.Header().Set("Content-Type", "application/octet-stream") // never a page, in the origin of the API
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Content-Length", strconv.FormatInt(f.Size, 10))
	_ = c.Set.Copy(ctx, w, f) // the client notices that the length is wrong
	return nil
}

// remove removes nothing if one of the names is wrong.
func (c *Cluster) remove(ctx context.Context, names []string) error {
	files, err := c.Set.Files(ctx)
	if err != nil {
		return err
	}
	legacy, err := legacyRecords(ctx, c.Client)
	if err != nil {
		return err
	}
	for _, name := range names {
		if name = FullName(name); !files.Get(name).Stored() && legacy[name] == nil {
			return notFound(name)
		}
	}
	for _, name := range names {
		if err := c.Set.Remove(ctx, files.Get(FullName(name)), ""); err != nil {
			return err
		}
	}
	return nil
}
