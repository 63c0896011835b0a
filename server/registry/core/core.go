package core

import (
	"cmp"
	"context"
	"net/netip"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apiserver/pkg/authorization/authorizer"

	"skiff/server/registry"
)

// Deps are the dependencies and settings of the core resources.
type Deps struct {
	// ServiceCIDRs are the address ranges of services: one, or two of different IP families. The
	// first one has the cluster's primary family.
	ServiceCIDRs []netip.Prefix
	// ServiceOwners maps reserved service addresses to the only service that may use them, even
	// before it exists.
	ServiceOwners map[netip.Addr]types.NamespacedName
	// NodePorts is the range of node ports for services. The zero value means 30000-32767.
	NodePorts PortRange
	// ReservedPorts are host ports that the nodes use themselves. They are never allocated to
	// services.
	ReservedPorts []corev1.ContainerPort
	// Nodes connects to nodes and pods. If it is nil, requests that need a connection fail.
	Nodes NodeConn
	// Token handles serviceaccounts/token. Nil omits this subresource.
	Token func(ctx context.Context, s registry.Objects, namespace, name string, obj runtime.Object, opts *metav1.CreateOptions) (runtime.Object, error)
	// Authorizer checks the verb create for exec, attach, portforward and upgraded proxy
	// connections, because a WebSocket is opened with a GET. Nil allows all.
	Authorizer authorizer.Authorizer
	// Components returns the components of the control plane, with the reason why one does not work.
	Components func() map[string]error
	// Now returns the current time; nil means time.Now.
	Now func() time.Time
	// EventTTL is how long events are kept; 0 means one hour.
	EventTTL time.Duration
	// Objects returns the store of a resource after the registry is created. Nil omits the
	// resource bindings, the old name of pods/binding.
	Objects func(schema.GroupResource) (registry.Objects, bool)
}

// PortRange is a range of ports.
type PortRange struct {
	Base, Size int
}

// Resources returns the resources of the core group.
func Resources(d Deps) []*registry.Resource {
	if d.Now == nil {
		d.Now = time.Now
	}
	if d.NodePorts.Size == 0 {
		d.NodePorts = PortRange{Base: 30000, Size: 2768}
	}
	d.EventTTL = cmp.Or(d.EventTTL, time.Hour)
	list := []*registry.Resource{
		componentStatuses(d),
		configMaps(),
		endpoints(),
		Events(d.EventTTL),
		limitRanges(),
		namespaces(),
		nodes(d),
		persistentVolumeClaims(),
		persistentVolumes(d),
		pods(d),
		podTemplates(),
		replicationControllers(),
		resourceQuotas(),
		secrets(),
		serviceAccounts(d),
		services(d),
	}
	if d.Objects != nil {
		list = append(list, d.bindings())
	}
	return list
}

// objectPtr is the constraint for a pointer to T that is an API object.
type objectPtr[T any] interface {
	*T
	runtime.Object
}

// resourceOf returns a namespaced resource of the core group with the given object and list
// types.
func resourceOf[T, L any, PT objectPtr[T], PL objectPtr[L]](plural, kind string, short ...string) *registry.Resource {
	return &registry.Resource{
		Plural:     plural,
		Singular:   strings.ToLower(kind),
		ShortNames: short,
		Kind:       kind,
		Namespaced: true,
		Versions:   []registry.Version{{Name: "v1", New: registry.New[T, PT](), NewList: registry.New[L, PL]()}},
		Strategy:   registry.Strategy{AllowUnconditionalUpdate: true},
	}
}

// path returns a field path from the root of an object.
func path(first string, more ...string) *field.Path { return field.NewPath(first, more...) }
