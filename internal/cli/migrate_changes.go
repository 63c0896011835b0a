package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"skiff/internal/files/atomicfile"
	"skiff/internal/files/datadir"
	"skiff/internal/migrate/move"
	"skiff/internal/migrate/objects"
)

// digestsFile has the digests of the objects as they were when Skiff had started.
const digestsFile = move.Dir + "/objects.json"

func (b *k3sBox) readSkiff(ctx context.Context) ([]objects.Object, error) {
	cfg, _, err := b.skiffAPI()
	if err != nil {
		return nil, err
	}
	listing, err := objects.Read(ctx, cfg, objects.ReadOptions{})
	if err != nil {
		return nil, err
	}
	return listing.Objects, nil
}

// recordObjects writes the digestsFile, once. Without it, an undo keeps the whole store.
func (b *k3sBox) recordObjects(ctx context.Context) {
	if _, err := os.Stat(digestsFile); err == nil {
		return
	}
	if all, err := b.readSkiff(ctx); err == nil {
		_ = atomicfile.WriteJSON(digestsFile, objects.Digest(all))
	}
}

// recordOwnObjects adds to the digestsFile what Skiff has made for itself since it was ready, such as definitions.
func (b *k3sBox) recordOwnObjects(ctx context.Context) {
	var known objects.Digests
	if err := atomicfile.ReadJSON(digestsFile, &known); err != nil || known == nil {
		return
	}
	all, _ := b.readSkiff(ctx) // an undo then lists too much
	now := objects.Digest(all)
	for _, o := range all {
		if name := o.String(); known[name] == "" && now[name] != "" && (o.Namespace == "" || o.Namespace == metav1.NamespaceSystem) && !o.Is("persistentvolumes") {
			known[name] = now[name]
		}
	}
	_ = atomicfile.WriteJSON(digestsFile, known)
}

// saveChanges lists the objects that have changed under Skiff, and saves them. The way back must work without a server, so
// if that fails, the journal goes on saying that they are unsaved.
func (b *k3sBox) saveChanges(ctx context.Context) {
	var before objects.Digests
	if err := atomicfile.ReadJSON(digestsFile, &before); err != nil || before == nil || !b.journal.Unsaved {
		return
	}
	all, err := b.readSkiff(ctx)
	if err != nil {
		return
	}
	changes := objects.Diff(before, objects.Digest(all))
	file := move.Dir + "/changes-" + time.Now().UTC().Format(datadir.ReplacedName) + ".yaml"
	if len(changes) > 0 {
		if err := writeChanges(file, changes, all); err != nil {
			return
		}
		b.show.Note("k3s does not get these changes; " + file + " has the objects, Secrets included:")
	}
	for _, change := range changes {
		fmt.Fprintf(b.c.App.Writer, "    %-8s%s\n", change.Kind, change.Object)
	}
	b.journal.Unsaved = false
	_ = b.journal.Save() // otherwise, the end of the step does
}

// writeChanges writes the objects that were added or changed so that kubectl can apply them, and names the removed ones in comments.
func writeChanges(file string, changes []objects.Change, all []objects.Object) error {
	var text bytes.Buffer
	var errs []error
	for _, change := range changes {
		i := slices.IndexFunc(all, func(o objects.Object) bool { return o.String() == change.Object })
		fmt.Fprintf(&text, "---\n# %s: %s\n", change.Kind, change.Object)
		if i < 0 {
			continue
		}
		content := all[i].Unstructured().Object
		delete(content, "status")
		for _, field := range []string{"uid", "resourceVersion", "generation", "creationTimestamp", "managedFields"} {
			unstructured.RemoveNestedField(content, "metadata", field)
		}
		document, err := yaml.Marshal(content)
		text.Write(document)
		errs = append(errs, err)
	}
	return errors.Join(append(errs, atomicfile.WriteSync(file, text.Bytes(), 0o600))...)
}
