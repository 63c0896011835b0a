package kubelet

import (
	"context"
	"encoding/pem"
	"net/url"
	"slices"
	"testing"

	"k8s.io/apiserver/pkg/authorization/authorizer"

	"skiff/internal/kube/informers"
)

// watching adds informers to deps. They run until the test ends.
func watching(t *testing.T, deps Deps) Deps {
	f := informers.New(deps.Client, informers.Options{})
	deps.Pods, deps.Nodes, deps.Services = f.Pods().Informer(), f.Nodes().Informer(), f.Services().Informer()
	ctx, cancel := context.WithCancel(t.Context())
	f.Start(ctx)
	t.Cleanup(func() { cancel(); f.Shutdown() })
	return deps
}

type allowMasters struct{}

func (allowMasters) Authorize(_ context.Context, a authorizer.Attributes) (authorizer.Decision, string, error) {
	if slices.Contains(a.GetUser().GetGroups(), "system:masters") {
		return authorizer.DecisionAllow, "", nil
	}
	return authorizer.DecisionDeny, "", nil
}

func pemOf(kind string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
}

func mustURL(t *testing.T, s string) *url.URL {
	u, err := url.Parse(s)
	if err != nil {
		t.Fatal(err)
	}
	return u
}
