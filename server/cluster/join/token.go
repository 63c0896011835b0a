// Package join lets nodes and servers join the cluster. It manages their join tokens, and serves
// the CA certificates by which they verify a server before they send a token.
//
// A token for agents is a Kubernetes bootstrap token, a Secret of type
// bootstrap.kubernetes.io/token in kube-system, so that existing tools work. The controller
// csrapproving approves the client certificate that a node requests with it. Tokens for servers
// (ServerTokens) are not bootstrap tokens.
//
//	api.Config{
//		Authenticator: authn.New(authn.Config{Tokens: []authenticator.Token{join.NewAuthenticator(secrets, time.Now)}}),
//		Paths:         map[string]http.Handler{join.AuthoritiesPath: join.Authorities(p.Server.PEM)},
//	}
package join

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/authentication/user"
)

const (
	// Namespace is the namespace of the tokens' Secrets.
	Namespace = metav1.NamespaceSystem
	// SecretType is the type of the tokens' Secrets.
	SecretType corev1.SecretType = "bootstrap.kubernetes.io/token"
	// BootstrapGroup is the group of all users with a token.
	BootstrapGroup = "system:bootstrappers"
	// RoleAgent is the role of tokens for agents.
	RoleAgent = "agent"

	secretPrefix = "bootstrap-token-"
	userPrefix   = "system:bootstrap:"
	roleGroup    = BootstrapGroup + ":skiff:"
	// serverLabel contains the server's name if the token belongs to a server.
	serverLabel = "skiff/server"
)

// The keys of a token's Secret are upstream's.
const (
	keyID          = "token-id"
	keySecret      = "token-secret"
	keyExpiration  = "expiration"
	keyUsage       = "usage-bootstrap-authentication"
	keyGroups      = "auth-extra-groups"
	keyDescription = "description"
)

var (
	idPattern     = regexp.MustCompile(`^[a-z0-9]{6}$`)
	secretPattern = regexp.MustCompile(`^[a-z0-9]{16}$`)
	groupPattern  = regexp.MustCompile(`^system:bootstrappers:[a-z0-9:-]{0,255}[a-z0-9]$`)
)

// Token is a join token for agents.
type Token struct {
	// ID identifies the token and has 6 characters, a-z and 0-9. Secret has 16 of them.
	ID, Secret  string
	Description string
	// Groups are the user's groups in addition to BootstrapGroup.
	Groups []string
	// Expires is the expiration time; zero means never.
	Expires time.Time
	// Server is the name of the server that the token belongs to, "" if none.
	Server string
	// Disabled is set if the token cannot be used for authentication.
	Disabled bool
}

// ForRole returns a copy of t with the group of a role.
func (t Token) ForRole(role string) Token {
	t.Groups = append(slices.Clone(t.Groups), roleGroup+role)
	return t
}

// Role returns the role that the token was created for, "" if Skiff did not create it.
func (t Token) Role() string {
	for _, g := range t.Groups {
		if role, ok := strings.CutPrefix(g, roleGroup); ok {
			return role
		}
	}
	return ""
}

// Expired reports whether the token has expired.
func (t Token) Expired(now time.Time) bool { return !t.Expires.IsZero() && !now.Before(t.Expires) }

// IsID reports whether a text has the format of a token ID.
func IsID(text string) bool { return idPattern.MatchString(text) }

// SecretName returns the name of a token's Secret.
func SecretName(id string) string { return secretPrefix + id }

// ToSecret returns the Secret that stores t.
func (t Token) ToSecret() *corev1.Secret {
	s := &corev1.Secret{
		Namespace: Namespace, Name: SecretName(t.ID),
		Type: SecretType,
		Data: map[string][]byte{keyID: []byte(t.ID), keySecret: []byte(t.Secret)},
	}
	optional := map[string]string{keyDescription: t.Description, keyGroups: strings.Join(t.Groups, ",")}
	if !t.Disabled {
		optional[keyUsage] = "true"
	}
	if !t.Expires.IsZero() {
		optional[keyExpiration] = t.Expires.UTC().Format(time.RFC3339)
	}
	for k, v := range optional {
		if v != "" {
			s.Data[k] = []byte(v)
		}
	}
	if t.Server != "" {
		s.Labels = map[string]string{serverLabel: t.Server}
	}
	return s
}

// FromSecret parses a token's Secret, which any program may have written. Errors never contain the
// secret part.
func FromSecret(s *corev1.Secret) (Token, error) {
	t := Token{
		ID: string(s.Data[keyID]), Secret: string(s.Data[keySecret]), Description: string(s.Data[keyDescription]),
		Server: s.Labels[serverLabel], Disabled: string(s.Data[keyUsage]) != "true",
	}
	bad := func(err error) (Token, error) {
		return Token{}, fmt.Errorf("join token in secret %s/%s: %w", s.Namespace, s.Name, err)
	}
	switch {
	case s.Type != SecretType:
		return bad(fmt.Errorf("its type is not %s", SecretType))
	case !idPattern.MatchString(t.ID):
		return bad(errors.New("token-id must have 6 characters, a-z and 0-9"))
	case s.Name != SecretName(t.ID):
		return bad(fmt.Errorf("token-id is %s, which belongs to secret %s", t.ID, SecretName(t.ID)))
	case !secretPattern.MatchString(t.Secret):
		return bad(errors.New("token-secret must have 16 characters, a-z and 0-9"))
	}
	for _, g := range strings.FieldsFunc(string(s.Data[keyGroups]), func(r rune) bool { return r == ',' }) {
		if !groupPattern.MatchString(g) {
			return bad(fmt.Errorf("auth-extra-groups: group %q does not begin with %s:", g, BootstrapGroup))
		}
		t.Groups = append(t.Groups, g)
	}
	var err error
	if t.Expires, err = Expiration(s); err != nil {
		return bad(err)
	}
	return t, nil
}

// Expiration returns when the token in a Secret expires; zero means never.
func Expiration(s *corev1.Secret) (time.Time, error) {
	text := string(s.Data[keyExpiration])
	if text == "" {
		return time.Time{}, nil
	}
	at, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return time.Time{}, fmt.Errorf("expiration: invalid time %q, expected one like 2026-01-31T12:00:00Z", text)
	}
	return at, nil
}

// user returns the user that the token authenticates.
func (t Token) user() user.Info {
	return &user.DefaultInfo{Name: userPrefix + t.ID, Groups: append([]string{BootstrapGroup}, t.Groups...)}
}
