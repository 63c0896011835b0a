package manifests

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/protocol/health"
	"skiff/server/controllers/reconcile"
	"skiff/server/manifests/fileset"
)

const (
	// problemsKey has the problems that the leader has found while it applied the files.
	problemsKey = fileset.Prefix + "problems"
	// problemsName is the ConfigMap in kube-system that repeats Overview.Problems while there are any, so that
	// they can be watched. Events are about it too.
	problemsName = "skiff-manifest-problems"
	// ProblemsKey is its key in the store.
	ProblemsKey = "configmaps/kube-system/" + problemsName
)

// summarize returns the first lasting problem of each file, nil if there is none.
func summarize(problems []problem, files fileset.Files, reports map[string]fileset.Report) *[]fileset.Problem {
	first := map[string]problem{}
	for _, p := range slices.Backward(problems) {
		if p.file != "" && !p.transient {
			first[p.file] = p
		}
	}
	var list []fileset.Problem
	for _, name := range slices.Sorted(maps.Keys(first))[:min(len(first), fileset.MaxProblems)] {
		f := files.Get(fileset.Manifests + name)
		do := fmt.Sprintf("correct %s on %s, or on another server", pathOf(reports[f.Server].DataDir, f), f.Server)
		if !f.Stored() {
			do = "it was removed; delete that object with kubectl"
		}
		list = append(list, fileset.NewProblem(incomplete(f), first[name].text, do))
	}
	if list == nil {
		return nil
	}
	return &list
}

// pathOf returns where a server has a file, or the folder of an application.
func pathOf(dataDir string, f *fileset.File) string {
	if f.App != nil {
		return filepath.Join(dataDir, filepath.Dir(f.Name))
	}
	return filepath.Join(dataDir, f.Name)
}

func incomplete(f *fileset.File) string { return fileset.Title(f.Name) + " is not applied completely" }

// publishProblems stores the problems of this reconcile, and updates the ConfigMap.
func (p *syncState) publishProblems(ctx context.Context) error {
	reports, err := p.Set.Reports(ctx)
	if err != nil {
		return err
	}
	if err := fileset.Save(ctx, p.Set, problemsKey, summarize(p.problems, p.files, reports)); err != nil {
		return fmt.Errorf("store the problems of manifests: %w", err)
	}
	all, err := p.allProblems(ctx, p.files)
	if err != nil {
		return err
	}
	text, _ := json.Marshal(all) // texts always marshal
	client, want := p.Client.CoreV1().ConfigMaps(metav1.NamespaceSystem), problemsObject()
	want.Data = map[string]string{"problems.json": string(text)}
	have, err := client.Get(ctx, problemsName, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err) && len(all) > 0:
		_, err = client.Create(ctx, want, metav1.CreateOptions{})
	case err != nil:
		err = reconcile.IgnoreNotFound(err)
	case len(all) == 0:
		err = client.Delete(ctx, problemsName, metav1.DeleteOptions{})
	case !maps.Equal(have.Data, want.Data):
		_, err = client.Update(ctx, want, metav1.UpdateOptions{})
	}
	if err != nil {
		return fmt.Errorf("publish the problems of manifests: %w", err)
	}
	return nil
}

func problemsObject() *corev1.ConfigMap {
	return &corev1.ConfigMap{
		Namespace: metav1.NamespaceSystem, Name: problemsName, Labels: map[string]string{"app.kubernetes.io/managed-by": "skiff"}}
}

// Check returns the problems for the problem engine. Finding objects that are missing takes a request for each.
func (c *Cluster) Check(ctx context.Context) (health.Result, error) {
	r := health.Result{Period: 5 * time.Minute}
	o, err := c.overview(ctx, c.Sync(ctx))
	if err != nil {
		return r, err
	}
	for _, p := range o.Problems {
		r.Problems = append(r.Problems, health.Warning.Problem("ManifestOutOfSync", p.What, p.Do).Quoting(p.Detail).Of(fmt.Sprintf("%.4x", sha256.Sum256([]byte(p.What)))))
	}
	return r, nil
}
