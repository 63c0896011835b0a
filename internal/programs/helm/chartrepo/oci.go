package chartrepo

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/Masterminds/semver/v3"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"oras.land/oras-go/v2/content"
	"oras.land/oras-go/v2/errdef"
	"oras.land/oras-go/v2/registry"
	"oras.land/oras-go/v2/registry/remote"
	"oras.land/oras-go/v2/registry/remote/auth"
	"oras.land/oras-go/v2/registry/remote/credentials"
	"oras.land/oras-go/v2/registry/remote/errcode"
)

// The media types of the layer with the archive. Helm before 3.7 used the second one.
const (
	chartLayer       = "application/vnd.cncf.helm.chart.content.v1.tar+gzip"
	legacyChartLayer = "application/tar+gzip"
)

// pull returns the archive at an oci:// reference, which may have a tag or a digest.
func (d *downloader) pull(ctx context.Context, reference string) ([]byte, error) {
	// Tags cannot contain the plus sign of a version, so Helm replaces it.
	repository, err := remote.NewRepository(strings.ReplaceAll(strings.TrimPrefix(reference, "oci://"), "+", "_"))
	if err != nil {
		return nil, fmt.Errorf("spec.chart: %w", err)
	}
	client := &auth.Client{Client: &http.Client{Transport: d.transport}, Cache: auth.NewCache()}
	if len(d.DockerConfig) > 0 {
		store, err := credentials.NewMemoryStoreFromDockerConfig(d.DockerConfig)
		if err != nil {
			return nil, errors.New("spec.dockerRegistrySecret does not contain a valid Docker config.json")
		}
		client.Credential = func(ctx context.Context, host string) (auth.Credential, error) {
			// The store has reduced its keys, which can be URLs, to their hosts.
			address := strings.TrimPrefix(credentials.ServerAddressFromHostname(host), "https://")
			host, _, _ = strings.Cut(address, "/")
			return store.Get(ctx, host)
		}
	} else if d.Username != "" {
		client.Credential = auth.StaticCredential(repository.Reference.Registry, auth.Credential{Username: d.Username, Password: d.Password})
	}
	repository.Client, repository.PlainHTTP = client, d.PlainHTTP
	archive, err := pullVersion(ctx, repository, d.Version)
	if err != nil {
		return nil, fmt.Errorf("%s: %w%s", reference, err, advice(err))
	}
	return archive, nil
}

// advice returns what to do about a failed pull, with a separator, "" if that is unknown.
func advice(err error) string {
	response, _ := errors.AsType[*errcode.ErrorResponse](err)
	switch {
	case errors.Is(err, http.ErrSchemeMismatch):
		return "; a registry without TLS needs a HelmChart with spec.plainHTTP"
	case errors.Is(err, errdef.ErrNotFound), response != nil && response.StatusCode == http.StatusNotFound:
		return "; check the chart's name and version"
	case errors.Is(err, auth.ErrBasicCredentialNotFound), response != nil && (response.StatusCode == http.StatusUnauthorized || response.StatusCode == http.StatusForbidden):
		return "; check the credentials, which a HelmChart names in spec.dockerRegistrySecret"
	}
	return ""
}

func pullVersion(ctx context.Context, repository *remote.Repository, version string) ([]byte, error) {
	tag, err := findTag(ctx, repository, cmp.Or(repository.Reference.Reference, version))
	if err != nil {
		return nil, err
	}
	descriptor, body, err := repository.FetchReference(ctx, tag)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	if descriptor.Size > maxArchive {
		return nil, errors.New("the manifest is too large")
	}
	text, err := content.ReadAll(body, descriptor)
	if err != nil {
		return nil, err
	}
	var manifest ocispec.Manifest
	_ = json.Unmarshal(text, &manifest) // anything else has no layers
	for _, layer := range manifest.Layers {
		if (layer.MediaType == chartLayer || layer.MediaType == legacyChartLayer) && layer.Size <= maxArchive {
			return content.FetchAll(ctx, repository, layer) // verifies the digest
		}
	}
	return nil, fmt.Errorf("this is not a chart of at most %d MiB", maxArchive>>20)
}

// findTag returns the tag or the digest for a version. Only a range needs the list of tags.
func findTag(ctx context.Context, repository *remote.Repository, version string) (string, error) {
	if _, err := semver.StrictNewVersion(strings.TrimPrefix(version, "v")); err == nil || repository.Reference.Reference != "" {
		return strings.ReplaceAll(version, "+", "_"), nil
	}
	tags, err := registry.Tags(ctx, repository)
	if err != nil {
		return "", err
	}
	versions := make([]string, len(tags))
	for i, tag := range tags {
		versions[i] = strings.ReplaceAll(tag, "_", "+")
	}
	i, err := choose(versions, version)
	if err != nil {
		return "", err
	}
	return tags[i], nil
}
