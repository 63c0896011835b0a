package dashboard

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/endpoints/request"
	corelisters "k8s.io/client-go/listers/core/v1"

	"skiff/internal/protocol/resourcemetrics"
	"skiff/server/api/adminapi"
)

// HistoryPath returns the sum of what some nodes (?node=A&node=B) or pods (?namespace=N&pod=A&pod=B) have used in the last
// hours, as a Usage. With ?latest, it only has the last seconds. Users need the permission to list these nodes or pods in
// the group metrics.k8s.io, and none for the path.
const HistoryPath = "/skiff/v1/usage"

const (
	// maxNames is the maximum number of nodes or pods in a request.
	maxNames = 100
	// maxHistory is the maximum size of a node's response in bytes.
	maxHistory = 64 << 10
	// nodeTimeout bounds the requests to all nodes, and concurrency their number at a time.
	nodeTimeout, concurrency = 8 * time.Second, 8
)

// Usage is the response at HistoryPath.
type Usage struct {
	resourcemetrics.History
	// Missing are the nodes that did not answer. Their part is missing from the sum.
	Missing []string `json:"missing,omitempty"`
}

// History serves HistoryPath.
type History struct {
	Authorizer authorizer.UnconditionalAuthorizer
	Pods       corelisters.PodLister
	// Request sends a request to the API of a node.
	Request func(ctx context.Context, node, method, path string, body []byte) (*http.Response, error)
}

// ServeHTTP implements http.Handler.
func (h *History) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	adminapi.Handler(h.answer).ServeHTTP(w, r)
}

func (h *History) answer(r *http.Request) (any, error) {
	if r.Method != http.MethodGet {
		return nil, adminapi.ErrMethod(r)
	}
	query := r.URL.Query()
	namespace, resource, names := query.Get("namespace"), "nodes", query["node"]
	if namespace != "" {
		resource, names = "pods", query["pod"]
	}
	if err := h.authorize(r.Context(), resource, namespace); err != nil {
		return nil, err
	}
	if len(names) > maxNames {
		return nil, apierrors.NewBadRequest(fmt.Sprintf("ask for at most %d %s", maxNames, resource))
	}
	// The pods to ask each node for. None means the node itself.
	asks := map[string][]string{}
	for _, name := range names {
		if namespace == "" {
			asks[name] = nil
		} else if p, err := h.Pods.Pods(namespace).Get(name); err == nil && p.Spec.NodeName != "" {
			asks[p.Spec.NodeName] = append(asks[p.Spec.NodeName], namespace+"/"+name)
		}
	}
	return h.collect(r.Context(), asks, query.Has("latest")), nil
}

func (h *History) authorize(ctx context.Context, resource, namespace string) error {
	what := schema.GroupResource{Group: "metrics.k8s.io", Resource: resource}
	if u, ok := request.UserFrom(ctx); ok {
		decision, _, _ := h.Authorizer.Authorize(ctx, authorizer.AttributesRecord{ // an error allows nothing
			User: u, Verb: "list", APIGroup: what.Group, APIVersion: "v1beta1", Resource: resource, Namespace: namespace, ResourceRequest: true,
		})
		if decision == authorizer.DecisionAllow {
			return nil
		}
	}
	return apierrors.NewForbidden(what, "", errors.New("their usage history requires permission to list them"))
}

func (h *History) collect(ctx context.Context, asks map[string][]string, latest bool) *Usage {
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	var sum Usage
	var mu sync.Mutex
	var group errgroup.Group
	group.SetLimit(concurrency)
	for node, pods := range asks {
		group.Go(func() error {
			query := url.Values{"pod": pods}
			if latest {
				query.Set("latest", "")
			}
			part, err := h.fetch(ctx, node, query)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				sum.Missing = append(sum.Missing, node) // the node's condition says more
			} else {
				sum.Add(part)
			}
			return nil
		})
	}
	_ = group.Wait() // no function returns an error
	slices.Sort(sum.Missing)
	return &sum
}

func (h *History) fetch(ctx context.Context, node string, query url.Values) (*resourcemetrics.History, error) {
	resp, err := h.Request(ctx, node, http.MethodGet, resourcemetrics.HistoryPath+"?"+query.Encode(), nil)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, errors.New(resp.Status)
	}
	var part resourcemetrics.History
	return &part, json.NewDecoder(io.LimitReader(resp.Body, maxHistory)).Decode(&part)
}
