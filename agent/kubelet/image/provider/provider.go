// Package provider gets credentials for registries from the kubelet's credential provider plugins
// (KEP-2133), such as ecr-credential-provider, which AWS, Azure and Google Cloud publish.
//
//	p, err := provider.Load("/etc/skiff/credential-providers.yaml", "/usr/local/lib/credential-providers")
//	auths, err := p.Auths(ctx, "123456789.dkr.ecr.eu-west-1.amazonaws.com/app") // by registry, like a Docker config.json
//
// A plugin is a program that reads a request from its standard input and writes a response to its
// standard output. It runs only when an image that it handles is pulled, and its answer is cached for
// as long as it says.
package provider

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	configv1 "k8s.io/kubelet/config/v1"
	providerv1 "k8s.io/kubelet/pkg/apis/credentialprovider/v1"

	"skiff/internal/kube/configfile"
)

// Providers are the plugins of a node. It is safe for concurrent use.
type Providers struct{ list []*plugin }

// plugin is a plugin with its cached answers.
type plugin struct {
	configv1.CredentialProvider
	path string

	mu sync.Mutex // held while the plugin runs, so that others use its answer
	// cache maps an image, a registry, or "" for all images to an answer.
	cache map[string]answer
}

type answer struct {
	auths   map[string]providerv1.AuthConfig
	expires time.Time
}

// Load reads a CredentialProviderConfig, whose plugins are in binDir.
func Load(path, binDir string) (*Providers, error) {
	text, err := configfile.Read(path)
	if err != nil {
		return nil, err
	}
	var config configv1.CredentialProviderConfig
	if err := configfile.Unmarshal(text, &config); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if config.Kind != "CredentialProviderConfig" || config.APIVersion != configv1.SchemeGroupVersion.String() {
		return nil, fmt.Errorf("%s: expected apiVersion %s and kind CredentialProviderConfig", path, configv1.SchemeGroupVersion)
	}
	if len(config.Providers) == 0 {
		return nil, fmt.Errorf("%s: providers is empty", path)
	}
	p := &Providers{}
	seen := map[string]bool{}
	for _, c := range config.Providers {
		err := check(c, binDir)
		if err == nil && seen[c.Name] {
			err = errors.New("duplicate name")
		}
		if err != nil {
			return nil, fmt.Errorf("%s: provider %q: %w", path, c.Name, err)
		}
		seen[c.Name] = true
		p.list = append(p.list, &plugin{CredentialProvider: c, path: filepath.Join(binDir, c.Name), cache: map[string]answer{}})
	}
	return p, nil
}

func check(c configv1.CredentialProvider, binDir string) error {
	switch {
	case c.Name == "" || c.Name == "." || c.Name == ".." || strings.ContainsAny(c.Name, "/ "):
		return errors.New("the name is not a valid file name")
	case c.APIVersion != providerv1.SchemeGroupVersion.String():
		return fmt.Errorf("apiVersion is %q, expected %s", c.APIVersion, providerv1.SchemeGroupVersion)
	case len(c.MatchImages) == 0:
		return errors.New("matchImages is empty")
	case c.DefaultCacheDuration == nil || c.DefaultCacheDuration.Duration < 0:
		return errors.New("defaultCacheDuration is missing or negative")
	case c.TokenAttributes != nil:
		return errors.New("tokenAttributes is not supported: the plugin gets no service account tokens")
	}
	info, err := os.Stat(filepath.Join(binDir, c.Name))
	if err == nil && (info.IsDir() || info.Mode()&0o111 == 0) {
		err = fmt.Errorf("%s is not executable", filepath.Join(binDir, c.Name))
	}
	return err
}

// Matcher reports whether an image matches a pattern such as *.dkr.ecr.*.amazonaws.com.
type Matcher func(pattern string) bool

// Auths returns the credentials of all plugins that handle an image, by patterns of images. If plugins
// return the same pattern, the first one counts. image has neither tag nor digest. Credentials are
// returned also if some plugins fail.
func (p *Providers) Auths(ctx context.Context, image string, matches Matcher) (map[string]providerv1.AuthConfig, error) {
	all := map[string]providerv1.AuthConfig{}
	var errs []error
	for i := len(p.list) - 1; i >= 0; i-- {
		for _, pattern := range p.list[i].MatchImages {
			if matches(pattern) {
				auths, err := p.list[i].auths(ctx, image)
				errs = append(errs, err)
				maps.Copy(all, auths)
				break
			}
		}
	}
	return all, errors.Join(errs...)
}

// auths returns the plugin's credentials for an image, from the cache if possible.
func (p *plugin) auths(ctx context.Context, image string) (map[string]providerv1.AuthConfig, error) {
	registry, _, _ := strings.Cut(image, "/")
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(p.cache, func(_ string, a answer) bool { return !now.Before(a.expires) })
	for _, key := range []string{image, registry, ""} {
		if a, ok := p.cache[key]; ok {
			return a.auths, nil
		}
	}
	resp, err := p.run(ctx, image)
	if err != nil {
		return nil, fmt.Errorf("credential provider %s: %w", p.Name, err)
	}
	key, ok := map[providerv1.PluginCacheKeyType]string{
		providerv1.ImagePluginCacheKeyType: image, providerv1.RegistryPluginCacheKeyType: registry, providerv1.GlobalPluginCacheKeyType: "",
	}[resp.CacheKeyType]
	if !ok {
		return nil, fmt.Errorf("credential provider %s: invalid cacheKeyType %q", p.Name, resp.CacheKeyType)
	}
	keep := p.DefaultCacheDuration.Duration
	if resp.CacheDuration != nil {
		keep = resp.CacheDuration.Duration
	}
	if keep > 0 {
		p.cache[key] = answer{resp.Auth, now.Add(keep)}
	}
	return resp.Auth, nil
}
