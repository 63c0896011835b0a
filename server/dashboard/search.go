package dashboard

import (
	"cmp"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/authorization/authorizer"

	"skiff/server/api/adminapi"
	"skiff/store"
)

// SearchPath returns the objects of all kinds whose names and resources contain the words in ?q, in ?namespace or
// everywhere, as Hits. It only has those that the user may list there.
const SearchPath = "/skiff/v1/search"

// maxHits limits those of one resource.
const maxHits = 10

// Hit is an object that was found.
type Hit struct {
	Group     string `json:"group"`
	Resource  string `json:"resource"`
	Namespace string `json:"namespace,omitempty"`
	Name      string `json:"name"`
}

// Search serves SearchPath. It only reads the store's keys, which is cheaper than a list for each of hundreds of kinds.
type Search struct {
	Store      store.Store
	Authorizer authorizer.UnconditionalAuthorizer
	// Resources returns those that are served, and whether each has namespaces.
	Resources func() map[schema.GroupResource]bool
}

// Serve answers a request.
func (s Search) Serve(r *http.Request) (any, error) {
	rights, err := adminapi.RightsOf(r, http.MethodGet, s.Authorizer)
	if err != nil {
		return nil, err
	}
	hits, words := []Hit{}, strings.Fields(strings.ToLower(fmt.Sprintf("%.200s", r.URL.Query().Get("q"))))
	for resource, namespaced := range s.Resources() {
		namespace, prefix := "", resource.String()+"/"
		if only := r.URL.Query().Get("namespace"); namespaced && only != "" {
			namespace, prefix = only, prefix+only+"/"
		}
		if resource.Resource == "events" || !rights.Lists(resource.Group, resource.Resource, namespace) {
			continue
		}
		most := len(hits) + maxHits
		if _, err := s.Store.List(r.Context(), prefix, store.ListOptions{Stale: true, Lean: true, Filter: func(key string, _ []byte, _ int64) bool {
			_, rest, _ := strings.Cut(key, "/")
			in, name := path.Split(rest)
			if len(hits) < most && !slices.ContainsFunc(words, func(w string) bool {
				return !strings.Contains(strings.ToLower(name), w) && !strings.HasPrefix(resource.Resource, w)
			}) {
				hits = append(hits, Hit{resource.Group, resource.Resource, strings.Clone(strings.TrimSuffix(in, "/")), strings.Clone(name)})
			}
			return false
		}}); err != nil {
			return nil, err
		}
	}
	// Shorter names are closer to what was typed.
	slices.SortStableFunc(hits, func(a, b Hit) int {
		return cmp.Or(cmp.Compare(len(a.Name), len(b.Name)), cmp.Compare(a.Resource, b.Resource))
	})
	return hits[:min(len(hits), 3*maxHits)], nil
}
