package manifests

import (
	"context"
	"fmt"
	"slices"
	"strings"

	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"skiff/server/manifests/fileset"
)

// finishing are the kinds whose objects are meant to end, and are then cleaned up.
var finishing = []schema.GroupKind{{Kind: "Pod"}, {Group: "batch", Kind: "Job"}}

// addDrift adds the objects that the cluster has although no file does, and those that it lacks. Nothing watches
// them, so they are looked up when somebody asks.
func (c *Cluster) addDrift(ctx context.Context, o *Overview, files fileset.Files) error {
	records, err := loadRecords(ctx, c.Set)
	if err != nil || len(records) == 0 {
		return err
	}
	live := objects{client: c.Dynamic}
	if live.kinds, err = servedKinds(ctx, c.Client.Discovery()); err != nil {
		return err
	}
	for _, rec := range records {
		for _, l := range rec.Left {
			if l.isGone(ctx, live) {
				continue
			}
			o.LeftBehind = append(o.LeftBehind, LeftObject{l.Object.String(), rec.file, l.Reason})
			if l.Object.Group == rbacv1.GroupName && strings.HasSuffix(l.Object.Kind, "Binding") {
				o.Problems = append(o.Problems, fileset.NewProblem(fmt.Sprintf("%s is no longer in any manifest, but still grants its role", l.Object), l.Reason, "delete it with kubectl, or put it into a manifest again"))
			}
		}
		f := files.Get(fileset.Manifests + rec.file)
		if f.Removed && !rec.Removed && len(rec.Objects) > 0 {
			o.Removing = append(o.Removing, f.Name)
		}
		failed := slices.ContainsFunc(o.Problems, func(p fileset.Problem) bool { return p.What == incomplete(f) })
		if f.Stored() && !failed {
			o.Problems = append(o.Problems, missingProblem(f, c.missing(ctx, live, rec.Objects))...)
		}
	}
	return nil
}

// missing returns the objects that are known not to exist.
func (c *Cluster) missing(ctx context.Context, live objects, wanted []identity) []identity {
	return slices.DeleteFunc(slices.Clone(wanted), func(id identity) bool {
		m, err := live.mapping(id.GroupKind)
		if m == nil || slices.Contains(finishing, id.GroupKind) {
			return m != nil || err != nil // otherwise, it was deleted with its kind
		}
		_, err = c.Metadata.Resource(m.Resource).Namespace(id.namespace).Get(ctx, id.name, metav1.GetOptions{})
		return !apierrors.IsNotFound(err)
	})
}

func missingProblem(f *fileset.File, missing []identity) []fileset.Problem {
	if len(missing) == 0 {
		return nil
	}
	what := fmt.Sprintf("%s has %s, but the cluster does not", fileset.Title(f.Name), missing[0])
	if len(missing) > 1 {
		what = fmt.Sprintf("%s has %s and %d more objects, but the cluster does not", fileset.Title(f.Name), missing[0], len(missing)-1)
	}
	do := "create what is missing with `skiff manifest apply`, or take it out of the file"
	if slices.ContainsFunc(missing, func(id identity) bool { return id.GroupKind == schema.GroupKind{Kind: "PersistentVolumeClaim"} }) {
		do = "to get its PVCs back with their data, see `skiff volume list --deleted` and run `skiff volume undelete` first; then " + do
	}
	return []fileset.Problem{{What: what, Do: do}}
}
