package manifests

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/server/reconcile"
)

const (
	// ProblemsName is the ConfigMap in kube-system that exists while files cannot be applied. Its value at ProblemsKey
	// has a line "FILE: PROBLEM" for each. Unlike events, it neither expires nor outlasts a correction.
	ProblemsName, ProblemsKey = "skiff-manifest-problems", "problems"
	// DirKey and ServerKey are the keys that say where the files are.
	DirKey, ServerKey = "directory", keyServer
	// maxLines and maxLine, in bytes, limit that value.
	maxLines, maxLine = 100, 500
)

// summarize returns the first lasting problem of each file.
func summarize(problems []problem) string {
	first := map[string]string{}
	for _, p := range slices.Backward(problems) {
		if p.file != "" && !p.transient && !p.past {
			line := strings.Join(strings.Fields(p.file+": "+p.text), " ")
			first[p.file] = strings.ToValidUTF8(line[:min(len(line), maxLine)], "") + "\n"
		}
	}
	lines := slices.Sorted(maps.Values(first))
	return strings.Join(lines[:min(len(lines), maxLines)], "")
}

// publishProblems updates the ConfigMap. It replaces what an earlier leader has found in its own directory.
func (r *reconciler) publishProblems(ctx context.Context, text string) error {
	if r.published != nil && *r.published == text {
		return nil
	}
	client := r.Client.CoreV1().ConfigMaps(metav1.NamespaceSystem)
	want := &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Name: ProblemsName, Labels: map[string]string{labelManagedBy: "skiff"}},
		Data:       map[string]string{ProblemsKey: text, DirKey: r.Dir, ServerKey: r.Server},
	}
	r.published = nil
	have, err := client.Get(ctx, ProblemsName, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err) && text != "":
		_, err = client.Create(ctx, want, metav1.CreateOptions{})
	case err != nil:
		err = reconcile.IgnoreNotFound(err)
	case text == "":
		err = client.Delete(ctx, ProblemsName, metav1.DeleteOptions{})
	case !maps.Equal(have.Data, want.Data):
		_, err = client.Update(ctx, want, metav1.UpdateOptions{})
	}
	if err != nil {
		return fmt.Errorf("publish the problems of manifests: %w", err)
	}
	r.published = &text
	return nil
}
