package objects

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sort"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/rest"
)

// Listing has the objects of a cluster.
type Listing struct {
	// Version is that of the server, such as "v1.33.4+k3s1".
	Version string
	// Revision is the highest resourceVersion of the lists.
	Revision int64
	// Objects are sorted. They include neither Events nor what is computed, such as metrics. Custom resources are in
	// their storage version if that is served, so that no conversion webhook is needed to store them.
	Objects []Object
	// Unread are the APIs of other servers, which keep their objects themselves, and what the reader of some
	// namespaces may not list.
	Unread []Note
}

// ReadOptions select what Read reads.
type ReadOptions struct {
	// Namespaces are all if there are none. Objects without a namespace are read in any case.
	Namespaces []string
}

const (
	// pageSize and parallel keep the memory of both sides low: a Secret of Helm or a definition can have a megabyte.
	pageSize = 100
	parallel = 4
	// attempts is how often a list begins again because its revision was compacted.
	attempts = 3
)

var (
	definitions = resource{Group: "apiextensions.k8s.io", Version: "v1", Resource: "customresourcedefinitions", kind: "CustomResourceDefinition"}
	apiServices = resource{Group: "apiregistration.k8s.io", Version: "v1", Resource: "apiservices", kind: "APIService"}
)

// resource is something to list.
type resource struct {
	schema.GroupVersionResource
	kind       string
	namespaced bool
}

type reader struct {
	ReadOptions
	client *discovery.DiscoveryClient

	mu sync.Mutex
	Listing
}

// Read lists all objects of a cluster. It fails rather than leave out any that the cluster stores. The lists are not
// of one moment.
func Read(ctx context.Context, config *rest.Config, options ReadOptions) (*Listing, error) {
	config = rest.CopyConfig(config)
	config.QPS, config.WarningHandler, config.WarningHandlerWithContext = -1, rest.NoWarnings{}, nil
	client, err := discovery.NewDiscoveryClientForConfig(config)
	if err != nil {
		return nil, err
	}
	r := &reader{ReadOptions: options, client: client}
	var version struct{ GitVersion string }
	if err := r.get(ctx, r.client.RESTClient().Get().AbsPath("/version"), &version); err != nil {
		return nil, fmt.Errorf("read the cluster's version: %w", err)
	}
	r.Version = version.GitVersion
	if err := r.readAll(ctx, definitions, apiServices); err != nil {
		return nil, err
	}
	found, err := r.discover(ctx)
	if err != nil {
		return nil, err
	}
	// Volumes come last, so that no claim is bound to one that the listing lacks.
	isVolume := func(r resource) bool { return r.Group == "" && r.Resource == "persistentvolumes" }
	if err := r.readAll(ctx, slices.DeleteFunc(slices.Clone(found), isVolume)...); err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(found, isVolume); i >= 0 {
		err = r.readAll(ctx, found[i])
	}
	// Not slices.SortFunc, which adds about 20 KiB to the executable for each type.
	sort.Slice(r.Objects, func(i, j int) bool { return r.Objects[i].compare(r.Objects[j].Ref) < 0 })
	sort.Slice(r.Unread, func(i, j int) bool { return r.Unread[i].compare(r.Unread[j].Ref) < 0 })
	return &r.Listing, err
}

func (r *reader) get(ctx context.Context, request *rest.Request, into any) error {
	result := request.SetHeader("Accept", "application/json").Do(ctx)
	if err := result.Error(); err != nil {
		return err
	}
	body, _ := result.Raw() // its error is the same
	return json.Unmarshal(body, into)
}

func pathOf(gv schema.GroupVersion) string {
	if gv.Group == "" {
		return "/api/" + gv.Version
	}
	return "/apis/" + gv.String()
}

// discover returns the resources that are left to read, each in one version. It does not ask aggregated API servers,
// which are often down.
func (r *reader) discover(ctx context.Context) (found []resource, err error) {
	var groups metav1.APIGroupList
	if err := r.get(ctx, r.client.RESTClient().Get().AbsPath("/apis"), &groups); err != nil {
		return nil, fmt.Errorf("list the cluster's APIs: %w", err)
	}
	versions := []schema.GroupVersion{{Version: "v1"}}
	for _, g := range groups.Groups {
		for _, v := range g.Versions { // the preferred one is the first
			versions = append(versions, schema.GroupVersion{Group: g.Name, Version: v.Version})
		}
	}
	found, aggregated := r.customResources(), r.aggregated()
	for _, gv := range versions {
		if aggregated[gv] {
			r.Unread = append(r.Unread, Note{Group: apiServices.Group, Resource: apiServices.Resource, Name: gv.Version + "." + gv.Group, Text: "its server keeps its objects itself"})
			continue
		}
		var list metav1.APIResourceList
		if err := r.get(ctx, r.client.RESTClient().Get().AbsPath(pathOf(gv)), &list); err != nil && !apierrors.IsNotFound(err) {
			return nil, fmt.Errorf("list the resources of %s: %w", gv, err)
		}
		for _, a := range list.APIResources {
			next := resource{gv.WithResource(a.Name), a.Kind, a.Namespaced}
			same := func(o resource) bool { return o.GroupResource() == next.GroupResource() }
			if isStored(a) && !same(definitions) && !same(apiServices) && !slices.ContainsFunc(found, same) {
				found = append(found, next)
			}
		}
	}
	return found, nil
}

// isStored leaves out subresources, what is computed, and the Events of Kubernetes.
func isStored(a metav1.APIResource) bool {
	isEvent := a.Kind == "Event" && slices.Contains(a.ShortNames, "ev")
	return !strings.Contains(a.Name, "/") && slices.Contains(a.Verbs, "list") && slices.Contains(a.Verbs, "watch") && !isEvent
}

// definition is a CustomResourceDefinition without its schemas.
type definition struct {
	Spec struct {
		Group    string `json:"group"`
		Scope    string `json:"scope"`
		Versions []struct {
			Name    string `json:"name"`
			Served  bool   `json:"served"`
			Storage bool   `json:"storage"`
		} `json:"versions"`
	} `json:"spec"`
	Status struct {
		AcceptedNames struct {
			Plural string `json:"plural"`
			Kind   string `json:"kind"`
		} `json:"acceptedNames"`
		Conditions []metav1.Condition `json:"conditions"`
	} `json:"status"`
}

// customResources returns those whose storage version is served.
func (r *reader) customResources() (found []resource) {
	for _, d := range All[definition](r.Objects, definitions.Group, definitions.Resource) {
		established := slices.ContainsFunc(d.Status.Conditions, func(c metav1.Condition) bool { return c.Type == "Established" && c.Status == metav1.ConditionTrue })
		for _, v := range d.Spec.Versions {
			if names := d.Status.AcceptedNames; v.Storage && v.Served && established {
				found = append(found, resource{schema.GroupVersionResource{Group: d.Spec.Group, Version: v.Name, Resource: names.Plural}, names.Kind, d.Spec.Scope == "Namespaced"})
			}
		}
	}
	return found
}

// aggregated returns the APIs that other servers serve.
func (l *Listing) aggregated() map[schema.GroupVersion]bool {
	found := map[schema.GroupVersion]bool{}
	for _, o := range l.Objects {
		if o.GroupResource() != apiServices.GroupResource() {
			continue
		}
		if u := o.Unstructured().Object; text(u, "spec", "service", "name") != "" {
			found[schema.GroupVersion{Group: text(u, "spec", "group"), Version: text(u, "spec", "version")}] = true
		}
	}
	return found
}

func (r *reader) readAll(ctx context.Context, resources ...resource) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(parallel)
	for _, res := range resources {
		namespaces := r.Namespaces
		if !res.namespaced || len(namespaces) == 0 {
			namespaces = []string{metav1.NamespaceAll}
		}
		for _, namespace := range namespaces {
			g.Go(func() error { return r.read(ctx, res, namespace) })
		}
	}
	return g.Wait()
}

func (r *reader) read(ctx context.Context, res resource, namespace string) error {
	objects, revision, err := r.list(ctx, res, namespace, pageSize)
	for n := 1; n < attempts && apierrors.IsResourceExpired(err); n++ {
		objects, revision, err = r.list(ctx, res, namespace, pageSize)
	}
	if errors.Is(err, errPages) {
		objects, revision, err = r.list(ctx, res, namespace, 0)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case apierrors.IsForbidden(err) && len(r.Namespaces) > 0:
		r.Unread = append(r.Unread, Note{Group: res.Group, Resource: res.Resource, Namespace: namespace, Fate: Cannot, Text: "the user may not list them"})
	case err != nil && strings.Contains(err.Error(), "conversion webhook"):
		return fmt.Errorf("list %s: %w; start that webhook, or delete the CustomResourceDefinition if you no longer need its objects", res.GroupResource(), err)
	case err != nil:
		return fmt.Errorf("list %s: %w", res.GroupResource(), err)
	}
	r.Objects, r.Revision = append(r.Objects, objects...), max(r.Revision, revision)
	return nil
}

// errPages means that the pages of a list do not add up. The first may come from the API server's cache and the others from
// kine, whose PostgreSQL may sort keys by the rules of a language. Old versions of kine also miscount.
var errPages = errors.New("the pages of the list overlap, or have gaps")

// list returns the objects of a resource. With a limit of 0, it asks for all at once.
func (r *reader) list(ctx context.Context, res resource, namespace string, limit int) (objects []Object, revision int64, err error) {
	seen, announced := map[Ref]bool{}, 0
	for next := ""; ; {
		request := r.client.RESTClient().Get().AbsPath(pathOf(res.GroupVersion())).NamespaceIfScoped(namespace, namespace != "").Resource(res.Resource).
			Param("limit", strconv.Itoa(limit))
		if next != "" {
			request.Param("continue", next)
		}
		var page struct {
			Metadata metav1.ListMeta
			Items    []json.RawMessage
		}
		if err := r.get(ctx, request, &page); err != nil {
			return nil, 0, err
		}
		for _, item := range page.Items {
			o, err := res.object(item)
			if err != nil {
				return nil, 0, err
			}
			if seen[o.Ref] {
				return nil, 0, errPages
			}
			objects, seen[o.Ref] = append(objects, o), true
		}
		if left := page.Metadata.RemainingItemCount; next == "" && left != nil {
			announced = len(objects) + int(*left)
		}
		if next = page.Metadata.Continue; next == "" {
			if len(objects) < announced {
				return nil, 0, errPages
			}
			revision, _ = strconv.ParseInt(page.Metadata.ResourceVersion, 10, 64) // 0 if it is opaque
			return objects, revision, nil
		}
	}
}

// object returns an item of a list. Those of built-in kinds lack their type.
func (r resource) object(item []byte) (Object, error) {
	o := Object{Group: r.Group, Resource: r.Resource, Version: r.Version, Kind: r.kind, JSON: item}
	var partial metav1.PartialObjectMetadata
	if err := o.Into(&partial); err != nil {
		return o, err
	}
	if o.Namespace, o.Name, o.UID = partial.Namespace, partial.Name, partial.UID; o.Name == "" {
		return o, fmt.Errorf("one of the %s has no name", r.Resource)
	}
	if partial.Kind == "" {
		o.JSON = slices.Concat(fmt.Appendf(nil, `{"apiVersion":%q,"kind":%q,`, r.GroupVersion(), r.kind), item[1:])
	}
	return o, nil
}
