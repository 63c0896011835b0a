package image

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"maps"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/distribution/reference"
	corev1 "k8s.io/api/core/v1"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
)

// dockerConfig is the content of ~/.docker/config.json. The older .dockercfg contains only the
// value of auths.
type dockerConfig struct {
	Auths map[string]dockerAuth `json:"auths"`
}

type dockerAuth struct {
	Username string `json:"username"`
	Password string `json:"password"`
	// Auth is username:password in base64, with or without padding. It overrides both other fields.
	Auth string `json:"auth"`
	// IdentityToken is a refresh token, which some registries use.
	IdentityToken string `json:"identitytoken"`
}

// credential is an entry of a pull secret.
type credential struct {
	auth *runtimeapi.AuthConfig
	// source identifies the Secret in the pull records. It is nil for the node's own credentials, with
	// which every pod may pull.
	source *pullSecret
}

// maxSecretBytes is how much of a pod's pull secrets is read, and maxCredentials how many of their entries are tried for an
// image. A pod can name a large Secret any number of times.
const maxSecretBytes, maxCredentials = 2 * corev1.MaxSecretSize, 100

// lookup returns the credentials in secrets that match the image, in upstream's order. Entries are
// sorted by name in descending order, so that a path comes before its host. Entries with the same
// name are in the order of the pod's secrets. Invalid secrets are ignored.
func lookup(image string, secrets []*corev1.Secret) []credential {
	named, err := reference.ParseNormalizedNamed(image)
	if err != nil {
		return nil
	}
	type match struct {
		server registryPattern
		credential
	}
	var matches []match
	left := maxSecretBytes
	for _, s := range secrets {
		if left -= len(s.Data[corev1.DockerConfigJsonKey]) + len(s.Data[corev1.DockerConfigKey]); left < 0 {
			break
		}
		entries := auths(s)
		for _, name := range slices.Sorted(maps.Keys(entries)) {
			server, ok := parseRegistryPattern(name)
			if !ok || !server.matches(named) {
				continue
			}
			if auth := entries[name].cri(); auth != nil && len(matches) < maxCredentials {
				source := pullSecret{UID: string(s.UID), Namespace: s.Namespace, Name: s.Name, Hash: hashOf(auth)}
				matches = append(matches, match{server, credential{auth, &source}})
			}
		}
	}
	slices.SortStableFunc(matches, func(a, b match) int { return cmp.Compare(b.server.String(), a.server.String()) })
	out := make([]credential, len(matches))
	for i := range matches {
		out[i] = matches[i].credential
	}
	return out
}

// Credentials returns the credentials in a secret that match the image. If there are none, it returns
// nil as the only element, for a pull without credentials.
func Credentials(image string, secret *corev1.Secret) []*runtimeapi.AuthConfig {
	var out []*runtimeapi.AuthConfig
	for _, c := range lookup(image, []*corev1.Secret{secret}) {
		out = append(out, c.auth)
	}
	if len(out) == 0 {
		return []*runtimeapi.AuthConfig{nil}
	}
	return out
}

// nodeCredentials returns the credentials that the node's plugins have for an image.
func (m *Manager) nodeCredentials(ctx context.Context, image string) []credential {
	named, err := reference.ParseNormalizedNamed(image)
	if m.providers == nil || err != nil {
		return nil
	}
	found, err := m.providers.Auths(ctx, named.Name(), func(pattern string) bool {
		p, ok := parseRegistryPattern(pattern)
		return ok && p.matches(named)
	})
	if err != nil {
		m.log.Error("cannot get credentials for an image", "image", image, "err", err)
	}
	config := dockerConfig{Auths: map[string]dockerAuth{}}
	for pattern, auth := range found {
		config.Auths[pattern] = dockerAuth{Username: auth.Username, Password: auth.Password}
	}
	text, err := json.Marshal(config)
	if err != nil { // cannot happen for strings
		return nil
	}
	secret := &corev1.Secret{Type: corev1.SecretTypeDockerConfigJson, Data: map[string][]byte{corev1.DockerConfigJsonKey: text}}
	matching := lookup(image, []*corev1.Secret{secret})
	for i := range matching {
		matching[i].source = nil
	}
	return matching
}

func auths(s *corev1.Secret) map[string]dockerAuth {
	switch s.Type {
	case corev1.SecretTypeDockerConfigJson:
		var cfg dockerConfig
		if json.Unmarshal(s.Data[corev1.DockerConfigJsonKey], &cfg) == nil {
			return cfg.Auths
		}
	case corev1.SecretTypeDockercfg:
		var cfg map[string]dockerAuth
		if json.Unmarshal(s.Data[corev1.DockerConfigKey], &cfg) == nil {
			return cfg
		}
	}
	return nil
}

// cri returns the entry in the runtime's format, nil if it has no credentials. The server address
// is omitted. The entry was already matched with the image, and runtimes compare the address with
// the host that they connect to, which for Docker Hub differs from the entry's name.
func (d dockerAuth) cri() *runtimeapi.AuthConfig {
	if d.IdentityToken != "" { // the user name is meaningless then
		return &runtimeapi.AuthConfig{IdentityToken: d.IdentityToken}
	}
	user, password := d.Username, d.Password
	if d.Auth != "" {
		decoded, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(strings.TrimSpace(d.Auth), "="))
		var ok bool
		if user, password, ok = strings.Cut(string(decoded), ":"); err != nil || !ok {
			return nil
		}
		password = strings.TrimRight(password, "\x00") // old versions of Docker append zero bytes
	}
	if user == "" && password == "" { // Docker stores them in a credsStore instead
		return nil
	}
	return &runtimeapi.AuthConfig{Username: user, Password: password}
}

// hashOf returns a hash of credentials, so that they can be compared without being stored.
func hashOf(a *runtimeapi.AuthConfig) string {
	text, err := json.Marshal([]string{a.Username, a.Password, a.IdentityToken})
	if err != nil { // cannot happen for strings
		return ""
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:])
}

// registryPattern is the parsed name of an entry. host may contain globs and a port. path is the
// prefix of a repository's path.
type registryPattern struct{ host, path string }

func (r registryPattern) String() string { return r.host + r.path }

// dockerHub is the host of Docker Hub in image names. Docker's configuration uses other names for
// it.
const dockerHub = "docker.io"

// parseRegistryPattern parses the name of an entry: HOST[:PORT][/PATH], with or without a scheme.
// The paths /v1/ and /v2/ belong to the registry's API and match the whole host.
func parseRegistryPattern(name string) (registryPattern, bool) {
	if !strings.HasPrefix(name, "https://") && !strings.HasPrefix(name, "http://") {
		name = "https://" + name
	}
	u, err := url.Parse(name)
	if err != nil || u.Host == "" {
		return registryPattern{}, false
	}
	s := registryPattern{host: u.Host, path: u.Path}
	for _, api := range []string{"/v1", "/v2"} {
		if s.path == api || strings.HasPrefix(s.path, api+"/") {
			s.path = s.path[len(api):]
		}
	}
	if s.path == "/" {
		s.path = ""
	}
	if s.host == "index.docker.io" || s.host == "registry-1.docker.io" {
		s.host = dockerHub
	}
	return s, true
}

// matches reports whether the entry applies to an image. Like upstream, it compares the path as a
// plain prefix.
func (r registryPattern) matches(image reference.Named) bool {
	return strings.HasPrefix("/"+reference.Path(image), r.path) && matchHost(r.host, reference.Domain(image))
}

// matchHost compares host names label by label, so that a glob never matches a dot.
func matchHost(pattern, host string) bool {
	patternName, patternPort, _ := strings.Cut(pattern, ":")
	hostName, hostPort, _ := strings.Cut(host, ":")
	if patternPort != hostPort {
		return false
	}
	want, have := strings.Split(patternName, "."), strings.Split(hostName, ".")
	if len(want) != len(have) {
		return false
	}
	for i := range want {
		if ok, err := path.Match(want[i], have[i]); err != nil || !ok {
			return false
		}
	}
	return true
}
