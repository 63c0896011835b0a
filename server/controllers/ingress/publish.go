package ingress

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/kube/grant"
	"skiff/internal/protocol/ingressconfig"
	"skiff/server/controllers/ingress/translate"
	"skiff/server/controllers/reconcile"
)

const managedByLabel, managedBy = ingressconfig.ManagedByLabel, ingressconfig.ManagedBy

// Names of Secrets. The prefix is followed by a namespace.
const (
	portsSecret  = ingressconfig.ServiceName + "-ports"
	routesPrefix = ingressconfig.ServiceName + "-routes-"
)

// publish stores the configuration. Certificates precede the routes that need them, and those precede the ports.
func (r *reconciler) publish(ctx context.Context, out *translate.Output) error {
	stale := r.publishedSecrets()
	var errs []error
	ensure := func(name string, data map[string][]byte) {
		if err := r.ensureSecret(ctx, name, data, stale[name]); err != nil {
			errs = append(errs, fmt.Errorf("write the Secret %s/%s: %w", ingressconfig.Namespace, name, err))
		}
		delete(stale, name)
	}
	for name, s := range out.Copies {
		ensure(name, map[string][]byte{corev1.TLSCertKey: s.Data[corev1.TLSCertKey], corev1.TLSPrivateKeyKey: s.Data[corev1.TLSPrivateKeyKey]})
	}
	for name, data := range out.Trust {
		ensure(name, data)
	}
	for namespace, config := range out.Configs {
		ensure(routesPrefix+namespace, config.Encode())
	}
	if len(out.Ports) > 0 {
		config := ingressconfig.Config{TrustedProxies: r.TrustedProxies, Nodes: r.nodeSources()}
		for _, number := range slices.Sorted(maps.Keys(out.Ports)) {
			config.Ports = append(config.Ports, out.Ports[number])
		}
		ensure(portsSecret, config.Encode())
	}
	for name := range stale {
		errs = append(errs, reconcile.IgnoreNotFound(r.Client.CoreV1().Secrets(ingressconfig.Namespace).Delete(ctx, name, metav1.DeleteOptions{})))
	}
	return errors.Join(errs...)
}

// publishedSecrets returns the reconciler's Secrets by name.
func (r *reconciler) publishedSecrets() map[string]*corev1.Secret {
	secrets := map[string]*corev1.Secret{}
	for _, s := range list[corev1.Secret](r.objects.secrets) {
		if s.Labels[managedByLabel] == managedBy { // trimSecret has removed the labels of all others
			secrets[s.Name] = s
		}
	}
	return secrets
}

// ensureSecret creates the Secret if has is nil. If the cache is stale, its update triggers the controller again.
func (r *reconciler) ensureSecret(ctx context.Context, name string, data map[string][]byte, has *corev1.Secret) (err error) {
	api := r.Client.CoreV1().Secrets(ingressconfig.Namespace)
	want := &corev1.Secret{
		Name: name, Labels: map[string]string{managedByLabel: managedBy}, Type: ingressconfig.SecretType, Data: data,
	}
	if has == nil {
		if _, err = api.Create(ctx, want, metav1.CreateOptions{}); !apierrors.IsAlreadyExists(err) {
			return err
		}
	} else if maps.EqualFunc(has.Data, data, bytes.Equal) {
		return nil
	}
	r.throttle.wrote(r.Clock.Now(), want.Size())
	_, err = api.Update(ctx, want, metav1.UpdateOptions{})
	return err
}

// publishedAddresses returns those of external backends by their names, as an earlier leader has left them.
func (r *reconciler) publishedAddresses() map[string][]netip.Addr {
	addresses := map[string][]netip.Addr{}
	for _, s := range r.publishedSecrets() {
		config, _ := ingressconfig.Decode(s) // if it is damaged, they are looked up
		for b := range config.Backends() {
			if b.External != nil {
				addresses[b.External.Name] = b.External.Addresses
			}
		}
	}
	return addresses
}

// publishedOwners returns the owners of host names as an earlier leader has left them.
func (r *reconciler) publishedOwners() map[string]grant.Owner {
	owners := map[string]grant.Owner{}
	for name, s := range r.publishedSecrets() {
		if namespace, ok := strings.CutPrefix(name, routesPrefix); ok {
			config, _ := ingressconfig.Decode(s) // if it is damaged, age decides
			config.Namespace = namespace
			maps.Insert(owners, config.Owners())
		}
	}
	return owners
}
