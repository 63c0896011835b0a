package reconcile_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"skiff/server/controllers/reconcile"
)

func TestLazy(t *testing.T) {
	broken := errors.New("broken")
	for name, test := range map[string]struct {
		needs, builds, runs int
		err                 error
	}{
		"never needed":    {},
		"needed twice":    {needs: 2, builds: 1, runs: 1},
		"cannot be built": {needs: 1, builds: 1, err: broken},
	} {
		synctest.Test(t, func(t *testing.T) {
			var builds, runs int
			lazy := reconcile.NewLazy(func() ([]reconcile.Controller, error) {
				builds++
				return []reconcile.Controller{{Name: "late", Keys: []string{"key"}, Reconciler: reconcile.Func(func(ctx context.Context, _ string) (reconcile.Result, error) {
					<-ctx.Done()
					runs++ // Run has to wait for this
					return reconcile.Result{}, nil
				})}}, test.err
			})
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			done := make(chan error)
			go func() {
				done <- reconcile.Run(ctx, reconcile.Config{}, []reconcile.Controller{{Name: "placeholder", Lazy: lazy}})
			}()
			for range test.needs {
				lazy.Need()
			}
			if synctest.Wait(); test.err == nil {
				cancel()
			}
			if err := <-done; !errors.Is(err, test.err) || builds != test.builds || runs != test.runs {
				t.Errorf("%s: got %v after %d builds and %d runs", name, err, builds, runs)
			}
		})
	}
}
