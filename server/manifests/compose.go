package manifests

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"skiff/internal/protocol/compose"
	"skiff/internal/texts"
	"skiff/server/manifests/application"
	"skiff/server/manifests/fileset"
)

// Try returns a *compose.Refusal if the API server would reject one of the objects of an application. It changes nothing,
// so it cannot try those whose namespace or kind does not exist yet.
func (c *Cluster) Try(ctx context.Context, name string, objects []byte) error {
	documents, err := parse(objects)
	if err != nil {
		return err
	}
	served, err := servedKinds(ctx, c.Client.Discovery())
	if err != nil {
		return err
	}
	for _, d := range documents {
		it, err := served.resolve(strings.TrimPrefix(name, fileset.Manifests), d)
		if err == nil {
			_, err = apply(ctx, c.Dynamic, it, metav1.PatchOptions{DryRun: []string{metav1.DryRunAll}})
		}
		switch {
		case err == nil, errors.Is(err, errUnserved), errors.Is(err, errTerminating), apierrors.IsNotFound(err):
		case apierrors.IsInvalid(err), apierrors.IsBadRequest(err), apierrors.IsForbidden(err):
			return application.Refuse("%s", explain(err))
		default:
			return err
		}
	}
	return nil
}

// keepVolume leaves the claims and volumes of an application as they are. They may have been imported, expanded, or
// restored on another node.
func keepVolume(it *item, want, live *unstructured.Unstructured) error {
	if !fileset.IsApplication(fileset.Manifests+it.file) || it.Group != "" || it.Kind != "PersistentVolumeClaim" && it.Kind != "PersistentVolume" {
		return nil
	}
	wanted, _, _ := unstructured.NestedString(want.Object, "spec", "volumeName")
	if bound, _, _ := unstructured.NestedString(live.Object, "spec", "volumeName"); wanted != "" && bound != wanted { // as after the restore of a namespace
		return application.Refuse("PVC %s/%s is an ordinary volume, and not the folder of a bind mount: copy what you need out of it, and delete it", live.GetNamespace(), live.GetName())
	}
	want.Object["spec"] = live.DeepCopy().Object["spec"]
	if phase, _, _ := unstructured.NestedString(live.Object, "status", "phase"); phase == string(corev1.VolumeReleased) { // for its next claim
		_ = unstructured.SetNestedField(want.Object, "", "spec", "claimRef", "uid") // a released volume has one
	}
	return nil
}

// dataProblems reports an application whose data is not where its user may think.
func dataProblems(f *fileset.File) (list []fileset.Problem) {
	if f.App == nil {
		return nil
	}
	title, short := fileset.Title(f.Name), path.Dir(shortName(f.Name))
	if len(f.App.Displaced) > 0 {
		what, undo := "%s has started with a new, empty volume, and no longer uses the data in PVC %s", "give the volume its former name again"
		if strings.Count(f.App.Displaced[0], "/") > 1 { // only the node knows whether the image has VOLUMEs
			what, undo = "%s no longer uses what it may have had in anonymous volumes, in PVC %s", "give the service its former name again"
		}
		if former, _, _ := strings.Cut(f.App.Displaced[0], "/"); former != f.App.Namespace {
			undo = fmt.Sprintf("put `name: %s` at the top of the Compose file", former)
		}
		list = append(list, fileset.Problem{
			What: fmt.Sprintf(what, title, texts.Some(f.App.Displaced, 3)),
			Do:   fmt.Sprintf("to get it back, %s; to continue without it, run `skiff manifest apply %s` on %s", undo, short, f.Server),
		})
	}
	if home := f.App.Node; slices.Contains(f.App.Folders, ".") && f.Server != home && f.Copies[home] == "" {
		list = append(list, fileset.Problem{
			What: fmt.Sprintf("%s does not use the data in its folder on %s: it belongs to %s, where it ran first", title, f.Server, home),
			Do: fmt.Sprintf("put the folder, with its Compose file, back on %s; to move the application, restore each of its PVCs with "+
				"`skiff volume restore --node %s --force`, and run `skiff manifest apply %s` there", home, f.Server, short),
		})
	}
	return list
}

// isCompose reports whether a document is a Compose file.
func isCompose(u *unstructured.Unstructured) bool {
	return u.GetAPIVersion() == "" && (u.Object["services"] != nil || u.Object["include"] != nil)
}

var errCompose = errors.New(compose.Misplaced)
