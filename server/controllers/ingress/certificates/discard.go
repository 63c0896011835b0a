package certificates

import (
	"context"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"

	"skiff/server/controllers/reconcile"
)

// authorityName begins the name of a CA that this package has made.
const authorityName = "Skiff ingress CA "

// IsOwn reports whether this package has made the key in a Secret of ingressconfig.Namespace.
func IsOwn(s *corev1.Secret) bool {
	if s.Name == CASecret {
		leaf := leafOf(s)
		return leaf != nil && strings.HasPrefix(leaf.Subject.CommonName, authorityName)
	}
	return s.Name == accountSecret || hostOf(s) != ""
}

// Discard deletes all keys that this package has made, because they were stolen. A CA of the user's stays. A new
// Issuer makes others.
func Discard(ctx context.Context, secrets corev1client.SecretInterface) error {
	for options := (metav1.ListOptions{Limit: 100}); ; {
		page, err := secrets.List(ctx, options)
		if err != nil {
			return fmt.Errorf("list the certificates of hosts: %w", err)
		}
		for i := range page.Items {
			if s := &page.Items[i]; IsOwn(s) {
				if err := reconcile.IgnoreNotFound(secrets.Delete(ctx, s.Name, metav1.DeleteOptions{})); err != nil {
					return fmt.Errorf("delete the Secret %s/%s: %w", s.Namespace, s.Name, err)
				}
			}
		}
		if options.Continue = page.Continue; options.Continue == "" {
			return nil
		}
	}
}
