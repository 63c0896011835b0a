package registry

import (
	"encoding/base64"
	"errors"
	"slices"
	"strings"

	"github.com/containerd/containerd/v2/core/remotes/docker"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
)

// credentials returns the function that containerd asks for the credentials of a server. A pod's own
// come first for the registry that it names. Mirrors get those that registries.yaml has for them, or
// else the pod's.
func (s settings) credentials(registry string, pod *runtimeapi.AuthConfig) func(host string) (user, secret string, err error) {
	return func(host string) (string, string, error) {
		var node *runtimeapi.AuthConfig
		if a := s.yaml.config(host).Auth; a != nil {
			node = a.cri()
		}
		server, err := docker.DefaultHost(registry)
		if err != nil {
			return "", "", err
		}
		if pod != nil && (node == nil || host == server) {
			return parseAuth(pod)
		}
		return parseAuth(node)
	}
}

// identifies reports whether the files have a password for one of the servers, or a header, which may contain one.
func (s settings) identifies(hosts []docker.RegistryHost) bool {
	return slices.ContainsFunc(hosts, func(h docker.RegistryHost) bool { return len(h.Header) > 0 || s.yaml.config(h.Host).Auth != nil })
}

// parseAuth returns a user name and a password, or only a refresh token.
func parseAuth(a *runtimeapi.AuthConfig) (user, secret string, err error) {
	switch {
	case a == nil:
		return "", "", nil
	case a.Username != "":
		return a.Username, a.Password, nil
	case a.IdentityToken != "":
		return "", a.IdentityToken, nil
	case a.Auth == "":
		return "", "", nil
	}
	text, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(strings.TrimSpace(a.Auth), "="))
	user, secret, ok := strings.Cut(string(text), ":")
	if err != nil || !ok {
		return "", "", errors.New("the credentials for the registry are invalid: auth is not user:password in base64")
	}
	return user, strings.TrimRight(secret, "\x00"), nil
}
