// Package registry is the generic resource store of the API server. It implements the verbs of
// the Kubernetes API for any resource with the reads, transactions and watches of package store.
//
// A Resource value defines a resource declaratively: its versions, Strategy (defaults,
// preparation, validation), Table columns and subresources. The packages of the API groups below
// this one return these values, and package builtin lists them all. Custom resources create them
// at run time.
package registry

import (
	"context"
	"net/http"
	"time"

	autoscalingv1 "k8s.io/api/autoscaling/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// Object is an API object in memory. Its Go type is that of the resource's storage version,
// usually from k8s.io/api.
type Object interface {
	runtime.Object
	metav1.Object
}

// Resource defines one resource of the API.
type Resource struct {
	// Group is the API group, "" for core.
	Group string
	// Plural, Singular, ShortNames and Categories are the names that clients can use for the
	// resource ("pods", "pod", "po", "all").
	Plural, Singular       string
	ShortNames, Categories []string
	// Kind is the object's kind. ListKind is that of lists; "" means Kind+"List".
	Kind, ListKind string
	Namespaced     bool
	// Versions are the served versions in order of preference. Exactly one has a nil ToHub: the
	// storage version, whose type is also used in memory.
	Versions []Version
	// Verbs are the verbs served on the main resource, for example only "create" for reviews.
	// Nil means all.
	Verbs []string
	// ListedVerbs, if not nil, are the verbs that discovery lists instead.
	ListedVerbs []string

	Strategy Strategy
	// Fields returns the values for field selectors other than metadata.name and
	// metadata.namespace. It may be nil.
	Fields func(Object) fields.Set
	// FieldNames are the keys that Fields can return.
	FieldNames []string
	// WireFields are the FieldNames that are paths of string fields in the storage version.
	// Selecting by them does not decode the object.
	WireFields []string
	// IndexedField is the one of WireFields, if any, by which many clients each list a small part of
	// the objects. Such lists use an index of the store.
	IndexedField string
	// Columns are the columns of the Table that kubectl prints. Nil means Name and Created At.
	Columns []metav1.TableColumnDefinition
	// Cells returns the cells of one object, one per column. It also computes relative times
	// such as ages.
	Cells func(Object) []any
	// RowConditions returns the conditions of an object's row. It may be nil.
	RowConditions func(Object) []metav1.TableRowCondition
	// CellFields are the paths of all fields that Cells and RowConditions read, such as
	// "spec.containers.name". Only these are decoded for a Table. Nil means all fields.
	CellFields []string
	// Volatile reports whether a power failure may lose the write that replaces old by obj; see
	// store.Op. old is nil on create.
	Volatile func(obj, old Object) bool
	// Patient reports whether a volatile update to obj may wait; see store.Op. It may be nil.
	Patient func(obj Object) bool
	// TTL is how long an object is kept after the time that LastUsed returns, or after its
	// creation if LastUsed is nil. Zero means forever.
	TTL      time.Duration
	LastUsed func(Object) time.Time
	// ConsistentForNodes makes reads by nodes fail if the servers have no quorum. Other clients
	// get a possibly stale response.
	ConsistentForNodes bool
	// StoredAs is the resource of another API group that stores these objects; for example,
	// events.k8s.io serves the core group's events. All Versions then convert to and from that
	// resource's storage version. Nil means that the resource stores its own objects.
	StoredAs *schema.GroupResource
	// ReturnsDeleted makes a delete return the removed object (pods, services, service
	// accounts, ...) instead of a Status. It is implied for resources with Strategy.Grace
	// or Strategy.HoldsDeletion.
	ReturnsDeleted bool
	// Heavy raises the limits of package weight, for a resource that tenants cannot write.
	Heavy bool

	Subresources []Subresource

	// Codec, if not nil, encodes and decodes the stored values of unstructured objects.
	Codec Codec
	// Lifetime is nil for resources that are never replaced or removed.
	Lifetime *Lifetime

	// Computed, if not nil, returns the objects when a client reads them, and nothing is stored. The result
	// can contain more than the query asks for. The resource only has the verbs get and list.
	Computed func(ctx context.Context, q Query) ([]Object, error)
	// Create, if not nil, handles a create request without storing anything, as for reviews.
	Create func(ctx context.Context, obj runtime.Object, opts *metav1.CreateOptions) (runtime.Object, error)
}

// Query is what a client reads of a resource whose objects are computed.
type Query struct {
	// Namespace and Name are "" for all.
	Namespace, Name string
	// Labels is nil for all.
	Labels labels.Selector
}

// Version is one served version of a resource.
type Version struct {
	Name string
	New  func() runtime.Object
	// NewList is nil for resources that cannot be listed.
	NewList func() runtime.Object
	// ToHub and FromHub convert between this version and the storage version. They do not modify
	// their arguments. The storage version has no ToHub; it has a FromHub only if clients that
	// do not read protobuf see more than is stored.
	ToHub   func(in runtime.Object) (Object, error)
	FromHub func(in Object) (runtime.Object, error)
	// Deprecated is the warning for clients of this version, for example "v1 Endpoints is
	// deprecated in v1.33+; use discovery.k8s.io/v1 EndpointSlice". It may be empty.
	Deprecated string
	// Schema returns the structural schema of unstructured objects, as a JSONSchemaProps in protobuf, or nil if they can have
	// any fields. It is called for writes, at most every few minutes. It is nil for built-in kinds.
	Schema func() ([]byte, error)

	// Resource, if not nil, has the rules for requests in this version: strategy, subresources,
	// columns, fields and a Codec. Such requests keep objects in their own version, so ToHub is nil,
	// and Convert converts those of any version to it, without modifying them.
	Resource *Resource
	Convert  func(ctx context.Context, in Object) (Object, error)
	// Unserved hides the version from clients. Objects can still be converted to it.
	Unserved bool
	// Prune, if not nil, removes the unknown fields of an unstructured request body in place, and
	// returns their paths. An error means that the body is malformed, unless it is an API status.
	Prune func(runtime.Object) ([]string, error)
}

// Strategy contains the rules for writes of a resource, like upstream's rest strategies.
// Any function may be nil. Functions modify objects in place only if their comment says so,
// and do not retain them.
//
//	create: Default → admission (mutating) → PrepareCreate → Allocate → Validate → admission (validating) → write
//	update: Default → admission (mutating) → PrepareUpdate → Allocate → ValidateUpdate → admission (validating) → write
type Strategy struct {
	// Default sets the fields that the client omitted, in place.
	Default func(Object)
	// PrepareCreate clears the fields that clients may not set, such as status, and sets those
	// that the server sets, in place. The generic store sets uid, creationTimestamp, generation
	// and generated names.
	PrepareCreate func(ctx context.Context, obj Object)
	// PrepareUpdate restores from old the fields that this update may not change, such as
	// status, in place. The generic store handles metadata and, if Generation is set, increments
	// metadata.generation when anything but metadata and status changed.
	PrepareUpdate func(ctx context.Context, obj, old Object)
	// ResetFields are the paths of the fields that PrepareUpdate restores, such as
	// "metadata.labels". Nobody becomes their manager by such a write. Nil means "spec" for the
	// subresource status, and "status" for a resource that has this subresource.
	ResetFields []string
	// WritableFields, if not nil, replace ResetFields: all other fields are restored. In a path,
	// "*" stands for any element of a list.
	WritableFields []string
	// Generation enables metadata.generation.
	Generation bool
	// Validate checks a new object. The generic store checks the common rules for metadata: name
	// (with ValidateName), labels, annotations, owner references and finalizers.
	Validate func(ctx context.Context, obj Object) field.ErrorList
	// ValidateUpdate checks an update, including the rules of Validate that apply to updates.
	// The generic store checks immutable metadata.
	ValidateUpdate func(ctx context.Context, obj, old Object) field.ErrorList
	// ValidateName returns the problems of a name, or of a generateName if prefix is set. Nil
	// means that names are DNS-1123 subdomains.
	ValidateName func(name string, prefix bool) []string
	// FreeFinalizers allows finalizers without a domain that Kubernetes does not define. It is
	// for kinds outside of the Kubernetes core.
	FreeFinalizers bool
	// PlainMetadata skips the metadata checks that depend on the kind: it allows any finalizer
	// and any name that is valid in a URL path. A new object's metadata is checked only if
	// Validate finds no errors.
	PlainMetadata bool
	// Warnings returns the texts of Warning headers (RFC 7234 5.5). old is nil on create.
	Warnings func(ctx context.Context, obj, old Object) []string
	// Allocate sets the fields that must be unique in the cluster, such as service addresses and
	// node ports, in place. old is nil on create. It is called again if another object has taken
	// one of the reservations in the meantime.
	Allocate func(ctx context.Context, r Reader, obj, old Object) error
	// Reservations returns the store keys that the object holds. Two objects never hold the same
	// key. The store writes and removes them in the object's own transactions.
	Reservations func(Object) []Reservation
	// MayCreate returns an API status if no object can be created at present. It is the last step
	// before a new object is written.
	MayCreate func(ctx context.Context, obj Object) error
	// Frees reports whether an update lets disk space be freed, so that it must work on a full disk.
	Frees func(obj Object) bool
	// CreateOnUpdate allows PUT to create a missing object (leases, endpoints, ...).
	CreateOnUpdate bool
	// AllowUnconditionalUpdate allows an update without a resourceVersion.
	AllowUnconditionalUpdate bool
	// Grace returns the grace period in seconds in which a component, such as the agent for
	// pods, confirms the deletion of obj. With nil or 0 the object is removed immediately. Grace
	// may modify obj in place.
	Grace func(obj Object, opts *metav1.DeleteOptions) int64
	// HoldsDeletion reports whether obj cannot be removed yet for a reason other than
	// metadata.finalizers (for namespaces, spec.finalizers).
	HoldsDeletion func(obj Object) bool
	// PrepareDelete updates an object in place when its deletion starts (for namespaces,
	// status.phase).
	PrepareDelete func(obj Object)
	// DefaultPropagation is the policy if the client sets none; "" means background.
	DefaultPropagation metav1.DeletionPropagation
}

// Reservation is a store key that an object holds as long as it exists.
type Reservation struct {
	// Key is a full store key, for example "claims/nodeport/30080", or the key of an object that
	// is created and removed with the holder (ipaddresses.networking.k8s.io/...).
	Key string
	// Object is stored under Key. Nil stores the holder's key.
	Object Object
	// What describes the conflict in the error message, for example "provided port is already
	// allocated".
	What string
}

// Reader gives Allocate read access to the store.
type Reader interface {
	// Exists reports whether a reservation key is taken.
	Exists(ctx context.Context, key string) (bool, error)
	// List returns the objects of a resource in a namespace, or all of them for "". They are
	// read-only and may be stale.
	List(ctx context.Context, resource schema.GroupResource, namespace string) ([]Object, error)
}

// MaxProxiedHead limits the head of a response that a pod or a node sends through Subresource.Connect, in bytes.
const MaxProxiedHead = 32 << 10

// Subresource defines one subresource. Exactly one of Update, Scale, Create and Connect is set.
type Subresource struct {
	// Name is the path element, for example "status", "scale" or "log".
	Name string
	// Kind is the kind of the request and response if it differs from the resource's (Scale,
	// Eviction, Binding, TokenRequest).
	Kind schema.GroupVersionKind
	// Update is the strategy of a partial update of the object: GET, PUT and PATCH of status,
	// approval, finalize, ephemeralcontainers or resize.
	Update *Strategy
	// Scale serves autoscaling/v1 Scale: GET, PUT and PATCH.
	Scale *Scale
	// Create handles a POST (binding, eviction, token).
	Create func(ctx context.Context, s Objects, namespace, name string, obj runtime.Object, opts *metav1.CreateOptions) (runtime.Object, error)
	// New returns an empty object for Create to decode into, or the options of a Connect that
	// admission sees. Admission does not run for a Connect without New (log).
	New func() runtime.Object
	// Connect returns the handler for requests of any method (log, exec, attach, portforward,
	// proxy). path is the rest of the URL path after the subresource's name.
	Connect func(s Objects, namespace, name, path string) (http.Handler, error)
	// Verbs are the API verbs that discovery lists for a Connect. For an Update, they are the
	// only ones served; nil means all.
	Verbs []string
}

// Scale gets and sets the replica count of an object.
type Scale struct {
	Get func(Object) (*autoscalingv1.Scale, error)
	Set func(obj Object, replicas int32)
	// ReplicasPath is the path of the field that Set sets; "" means ".spec.replicas".
	ReplicasPath string
	// Missing, if not nil, reports whether the object lacks that field.
	Missing func(Object) bool
	// ParentValidates leaves it to the object's validation to reject a negative count.
	ParentValidates bool
}

// Objects is the part of Store that subresources use.
type Objects interface {
	// Get returns the object; callers may modify it.
	Get(ctx context.Context, namespace, name string) (Object, error)
	// Modify reads the object, applies change to a copy and writes it with the rules of an
	// update. It retries on conflicts until the write succeeds, or until change or the write
	// returns another error.
	Modify(ctx context.Context, namespace, name string, rules *Strategy, change func(Object) error) (Object, error)
	// Delete deletes the object like an API request.
	Delete(ctx context.Context, namespace, name string, opts *metav1.DeleteOptions) (runtime.Object, error)
	// Of returns the generic store of another resource.
	Of(resource schema.GroupResource) (Objects, bool)
}
