package credentials

import (
	"context"
	"errors"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"skiff/internal/protocol/ingressconfig"
	"skiff/server/cluster/join"
	"skiff/server/controllers/csrapproving"
	"skiff/server/controllers/ingress/certificates"
	"skiff/store"
)

// EndTokens deletes all join tokens, because anybody who had access to a server's disk may know them.
func EndTokens(ctx context.Context, client kubernetes.Interface, s store.Store) error {
	if err := join.DeleteAgentTokens(ctx, client); err != nil {
		return err
	}
	return (&join.ServerTokens{Store: s, Now: time.Now}).DeleteAll(ctx)
}

// RevokeStored deletes the credentials in the store, once a thief can neither read nor write there. servers are the names
// of all servers, including those that a restore has left behind.
func RevokeStored(ctx context.Context, client kubernetes.Interface, s store.Store, servers []string) error {
	err := errors.Join(
		EndTokens(ctx, client, s),
		// Those that are approved would be signed by the new CAs. Nodes send theirs again.
		client.CertificatesV1().CertificateSigningRequests().DeleteCollection(ctx, metav1.DeleteOptions{}, metav1.ListOptions{}),
		certificates.Discard(ctx, client.CoreV1().Secrets(ingressconfig.Namespace)),
	)
	for _, server := range servers {
		// A server that was an agent has that key on its disk, and would use it if it became one again.
		err = errors.Join(err, csrapproving.Revoke(ctx, client, server))
	}
	return err
}
