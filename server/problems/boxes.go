package problems

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strings"
	"unicode"

	"golang.org/x/time/rate"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"skiff/internal/protocol/health"
	"skiff/server/api/adminapi"
	"skiff/server/history"
	"skiff/store"
	"skiff/store/records"
)

// Boxes keeps what servers and agents say about themselves, in the store.
type Boxes struct {
	Store store.Store
	// Record gets their starts. It is nil on a witness, which has no keys for the history.
	Record func(history.Entry)
}

func (b Boxes) table() records.Table[health.Box] {
	return records.Table[health.Box]{Store: b.Store, Prefix: prefix + "boxes/"}
}

// Publisher returns the function that stores the state of a box.
func (b Boxes) Publisher(name string) func(context.Context, health.Box) error {
	return func(ctx context.Context, box health.Box) error {
		box = bounded(box)
		before, err := b.table().Put(ctx, name, &box)
		if err == nil && b.Record != nil && !before.Started.Equal(box.Started) {
			b.Record(history.Start(name, before, box))
		}
		return err
	}
}

// bounded keeps only what a box may say. Above all, it cannot speak about others.
func bounded(box health.Box) health.Box {
	word := func(text string) string {
		return strings.Map(func(r rune) rune {
			if r > unicode.MaxASCII || !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune(".+-", r) {
				return -1
			}
			return r
		}, text[:min(len(text), 64)])
	}
	list := box.Problems
	box.Version, box.Problems = word(box.Version), nil
	for _, p := range list[:min(len(list), health.MaxBoxProblems)] {
		if p.Severity != health.Critical {
			p.Severity = health.Warning
		}
		box.Problems = append(box.Problems, p.Severity.Problem(cmp.Or(word(p.Name), "Unknown"), health.Line(p.Cause), health.Line(p.Advice)).Quoting(p.Detail).Of(health.Line(p.Instance)))
	}
	return box
}

// ServeBox serves health.BoxPath.
func (e *Engine) ServeBox(r *http.Request) (any, error) {
	rights, err := adminapi.RightsOf(r, http.MethodPut, e.Authorizer)
	if err != nil {
		return nil, err
	}
	if _, err := e.Informers.Nodes().Lister().Get(rights.Node()); err != nil {
		return nil, apierrors.NewForbidden(corev1.Resource("nodes"), rights.Node(), errors.New("only a registered node reports its own box"))
	}
	if pace, _ := e.paces.LoadOrStore(rights.Node(), rate.NewLimiter(rate.Every(period), 10)); !pace.(*rate.Limiter).Allow() {
		return nil, apierrors.NewTooManyRequestsError("the node reports too often")
	}
	var box health.Box
	if err := adminapi.Decode(r, &box); err != nil {
		return nil, err
	}
	return nil, e.boxes.Publisher(rights.Node())(r.Context(), box)
}

// forgetBoxes removes those that are neither a node nor a server any more.
func (e *Engine) forgetBoxes(ctx context.Context) {
	e.paces.Clear()
	all, _ := e.boxes.table().Load(ctx) // or the next time
	for _, s := range e.Servers(ctx) {
		delete(all, s.ID)
	}
	for name := range all {
		if _, err := e.Informers.Nodes().Lister().Get(name); apierrors.IsNotFound(err) {
			_, _ = e.boxes.table().Put(ctx, name, nil)
		}
	}
}
