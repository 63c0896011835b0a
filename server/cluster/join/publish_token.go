package join

import (
	"context"
	"errors"
	"fmt"

	apiequality "k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/util/retry"

	"skiff/internal/pki"
)

// PublishServerJoinToken writes the token to the cluster, which makes it valid for joining, and
// deletes the server's previous one.
func PublishServerJoinToken(ctx context.Context, client kubernetes.Interface, token pki.Token, server string) error {
	own := Token{ID: token.ID, Secret: token.Secret, Server: server, Description: "The token of server " + server + "."}.ForRole(RoleAgent)
	// A new leader and a server that follows a CA rotation may do this at the same time.
	err := retry.OnError(retry.DefaultRetry, func(err error) bool { return apierrors.IsAlreadyExists(err) || apierrors.IsConflict(err) }, func() error {
		return ensure(ctx, client, own)
	})
	if err != nil {
		return fmt.Errorf("write the server's join token: %w", err)
	}
	return end(ctx, client, labels.Set{serverLabel: server}, SecretName(token.ID))
}

// DeleteServerJoinToken deletes the join token of a removed server.
func DeleteServerJoinToken(ctx context.Context, client kubernetes.Interface, server string) error {
	return end(ctx, client, labels.Set{serverLabel: server}, "")
}

// DeleteAgentTokens deletes all join tokens for agents.
func DeleteAgentTokens(ctx context.Context, client kubernetes.Interface) error {
	return end(ctx, client, nil, "")
}

// end deletes the tokens' Secrets with the given labels, except the one named but.
func end(ctx context.Context, client kubernetes.Interface, have labels.Set, but string) error {
	secrets := client.CoreV1().Secrets(Namespace)
	list, err := secrets.List(ctx, metav1.ListOptions{LabelSelector: have.String()})
	if err != nil {
		return fmt.Errorf("list join tokens: %w", err)
	}
	var errs []error
	for _, s := range list.Items {
		if s.Name == but || s.Type != SecretType {
			continue
		}
		if err := secrets.Delete(ctx, s.Name, metav1.DeleteOptions{}); err != nil && !apierrors.IsNotFound(err) {
			errs = append(errs, fmt.Errorf("delete a join token: %w", err))
		}
	}
	return errors.Join(errs...)
}

func ensure(ctx context.Context, client kubernetes.Interface, t Token) error {
	secrets, want := client.CoreV1().Secrets(Namespace), t.ToSecret()
	have, err := secrets.Get(ctx, want.Name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		_, err = secrets.Create(ctx, want, metav1.CreateOptions{})
		return err
	}
	if err != nil || apiequality.Semantic.DeepEqual(have.Data, want.Data) && have.Labels[serverLabel] == t.Server {
		return err
	}
	update := have.DeepCopy()
	update.Data = want.Data
	metav1.SetMetaDataLabel(&update.ObjectMeta, serverLabel, t.Server)
	_, err = secrets.Update(ctx, update, metav1.UpdateOptions{})
	return err
}
