package dnsnames

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"skiff/internal/protocol/dnsconfig"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/services"
)

const (
	// lanService is the load balancer at which the LAN asks.
	lanService    = "skiff-lan-dns"
	lanServiceKey = dnsconfig.Namespace + "/" + lanService

	managedByLabel, managedBy = "app.kubernetes.io/managed-by", "names.skiff.io"
	// addressesAnnotation asks for addresses of a load balancer. Skiff and MetalLB both understand it.
	addressesAnnotation = "metallb.io/loadBalancerIPs"
)

var errRefused = errors.New("cannot have the Service " + lanServiceKey)

func encode(data any) string {
	text, _ := json.Marshal(data) // plain data
	return string(text)
}

func (r *reconciler) sliceSource() reconcile.Source {
	return reconcile.Watch(r.Informers.EndpointSlices().Informer(), func(old, now *discoveryv1.EndpointSlice, enqueue func(string)) {
		for _, s := range []*discoveryv1.EndpointSlice{old, now} {
			if s != nil && s.Namespace == dnsconfig.Namespace && (s.Name == dnsconfig.SliceName || s.Labels[discoveryv1.LabelManagedBy] == managedBy) {
				enqueue(key)
			}
		}
	})
}

// publish stores the table. has is nil if there is none. If the cache is stale, its update triggers the controller again.
func (r *reconciler) publish(ctx context.Context, t dnsconfig.Table, has *discoveryv1.EndpointSlice) (err error) {
	api, text := r.Client.DiscoveryV1().EndpointSlices(dnsconfig.Namespace), encode(t)
	want := &discoveryv1.EndpointSlice{AddressType: discoveryv1.AddressTypeIPv4, ObjectMeta: metav1.ObjectMeta{
		Name: dnsconfig.SliceName, Annotations: map[string]string{dnsconfig.TableAnnotation: text},
		Labels: map[string]string{discoveryv1.LabelManagedBy: managedBy, corev1.IsHeadlessService: ""}, // so that service proxies ignore it
	}}
	switch empty := text == "{}"; {
	case empty && has != nil:
		err = reconcile.IgnoreNotFound(api.Delete(ctx, has.Name, metav1.DeleteOptions{}))
	case !empty && has == nil:
		_, err = api.Create(ctx, want, metav1.CreateOptions{})
	case !empty && has.Annotations[dnsconfig.TableAnnotation] != text:
		want.ResourceVersion = has.ResourceVersion
		_, err = api.Update(ctx, want, metav1.UpdateOptions{})
	}
	if err != nil && !apierrors.IsAlreadyExists(err) {
		return fmt.Errorf("publish the names in the EndpointSlice %s: %w", dnsconfig.SliceKey, err)
	}
	return nil
}

// ensureLANService maintains the load balancer while there are domains. Its only endpoint is the address of the cluster's
// DNS, which every node has, so the one that gets a query answers it.
func (r *reconciler) ensureLANService(ctx context.Context, lan dnsconfig.LAN) error {
	api, has := r.Client.CoreV1().Services(dnsconfig.Namespace), r.service(dnsconfig.Namespace, lanService)
	isOwn := has == nil || has.Labels[managedByLabel] == managedBy
	var err error
	switch {
	case len(lan.Domains) == 0:
		if has != nil && isOwn {
			err = reconcile.IgnoreNotFound(api.Delete(ctx, lanService, metav1.DeleteOptions{}))
		}
		return errors.Join(err, r.ensureLANSlices(ctx, nil))
	case !isOwn:
		return fmt.Errorf("%w: another one has its name", errRefused)
	case has == nil:
		svc := &corev1.Service{Name: lanService, Labels: map[string]string{managedByLabel: managedBy}}
		_, err = api.Create(ctx, r.complete(svc, lan), metav1.CreateOptions{})
	default:
		if want := r.complete(has.DeepCopy(), lan); !apiequality.Semantic.DeepEqual(has, want) {
			_, err = api.Update(ctx, want, metav1.UpdateOptions{})
		}
	}
	if apierrors.IsForbidden(err) || apierrors.IsInvalid(err) {
		return fmt.Errorf("%w: %w", errRefused, err)
	} else if err != nil && !apierrors.IsAlreadyExists(err) {
		return fmt.Errorf("write the Service %s: %w", lanServiceKey, err)
	}
	return r.ensureLANSlices(ctx, r.lanSlices())
}

// complete sets the fields that the controller owns. Users can set others, such as source ranges or a pool.
func (r *reconciler) complete(svc *corev1.Service, lan dnsconfig.LAN) *corev1.Service {
	if delete(svc.Annotations, addressesAnnotation); len(lan.Addresses) > 0 {
		metav1.SetMetaDataAnnotation(&svc.ObjectMeta, addressesAnnotation, strings.Join(lan.Addresses, ","))
	}
	spec := &svc.Spec
	spec.Type, spec.ExternalTrafficPolicy, spec.AllocateLoadBalancerNodePorts = corev1.ServiceTypeLoadBalancer, corev1.ServiceExternalTrafficPolicyCluster, new(false)
	spec.Selector, spec.Ports, spec.IPFamilies, spec.IPFamilyPolicy = nil, nil, nil, new(corev1.IPFamilyPolicySingleStack)
	for _, protocol := range []corev1.Protocol{corev1.ProtocolUDP, corev1.ProtocolTCP} {
		spec.Ports = append(spec.Ports, corev1.ServicePort{Name: strings.ToLower(string(protocol)), Protocol: protocol, Port: 53, TargetPort: intstr.FromInt32(dnsconfig.LANPort)})
	}
	for _, slice := range r.lanSlices() {
		spec.IPFamilies = append(spec.IPFamilies, corev1.IPFamily(slice.AddressType))
	}
	if len(spec.IPFamilies) > 1 {
		spec.IPFamilyPolicy = new(corev1.IPFamilyPolicyRequireDualStack)
	}
	return svc
}

func (r *reconciler) lanSlices() (list []*discoveryv1.EndpointSlice) {
	for _, a := range r.ClusterDNS {
		slice := &discoveryv1.EndpointSlice{
			AddressType: discoveryv1.AddressTypeIPv4,
			Endpoints:   []discoveryv1.Endpoint{{Addresses: []string{a.String()}, Conditions: discoveryv1.EndpointConditions{Ready: new(true)}}},
		}
		if a.Is6() {
			slice.AddressType = discoveryv1.AddressTypeIPv6
		}
		slice.ObjectMeta = metav1.ObjectMeta{
			Namespace: dnsconfig.Namespace, Name: lanService + "-" + strings.ToLower(string(slice.AddressType)),
			Labels: map[string]string{discoveryv1.LabelServiceName: lanService, discoveryv1.LabelManagedBy: managedBy},
		}
		for _, protocol := range []corev1.Protocol{corev1.ProtocolUDP, corev1.ProtocolTCP} {
			slice.Ports = append(slice.Ports, discoveryv1.EndpointPort{Name: new(strings.ToLower(string(protocol))), Protocol: &protocol, Port: new(int32(dnsconfig.LANPort))})
		}
		list = append(list, slice)
	}
	return list
}

func (r *reconciler) ensureLANSlices(ctx context.Context, wanted []*discoveryv1.EndpointSlice) (err error) {
	lister := r.Informers.EndpointSlices().Lister()
	for _, name := range []string{lanService + "-ipv4", lanService + "-ipv6"} {
		if i := slices.IndexFunc(wanted, func(s *discoveryv1.EndpointSlice) bool { return s.Name == name }); i >= 0 {
			err = errors.Join(err, services.EnsureSlice(ctx, r.Client, lister, wanted[i]))
		} else if has, _ := lister.EndpointSlices(dnsconfig.Namespace).Get(name); has != nil && has.Labels[discoveryv1.LabelManagedBy] == managedBy {
			err = errors.Join(err, reconcile.IgnoreNotFound(r.Client.DiscoveryV1().EndpointSlices(dnsconfig.Namespace).Delete(ctx, name, metav1.DeleteOptions{})))
		}
	}
	return err
}
