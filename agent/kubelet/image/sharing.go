package image

import (
	"context"
	"errors"
	"fmt"

	"github.com/distribution/reference"
	corev1 "k8s.io/api/core/v1"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/internal/protocol/imageshare"
)

// pullShared pulls an image with the help of other nodes. sources is a sentence for the event if they have sent something.
func (m *Manager) pullShared(ctx context.Context, r Request, spec *runtimeapi.ImageSpec) (img *runtimeapi.Image, sources string, err error) {
	named, err := reference.ParseDockerRef(spec.Image)
	if err != nil {
		return nil, "", err
	}
	// A node that does not trust its own imports does not trust those of others.
	byName := r.Policy != corev1.PullAlways && !m.verify.required(named.Name(), false)
	peers := m.peers.Begin(r.Pod.Namespace, r.Pod.Name, named.String(), byName)
	defer peers.Close() // after the record was written, which the waiting nodes need
	img, err = m.pullWithSecrets(ctx, r, spec, named, peers)
	if problems := peers.Problems(); err != nil && problems != "" {
		err = fmt.Errorf("%w; %s", err, problems)
	}
	if node, ok := peers.Unused(); err != nil && ok && r.Policy == corev1.PullAlways {
		err = fmt.Errorf("%w; node %s has the image, but the pull policy Always needs its registry: set imagePullPolicy to IfNotPresent", err, node)
	}
	if err != nil && (peers.RegistryUnavailable() || errors.Is(classify(r.Image, err), ErrRegistryUnavailable)) {
		err = unavailableError{err}
	}
	if sources = peers.Sources(); sources != "" {
		sources = " Received " + sources + "."
	}
	return img, sources, err
}

// Access implements imageshare.AccessFunc. Images without a record are only for this node, whatever its policy is: it is
// not known how they got here.
func (m *Manager) Access(repository, id string) imageshare.Access {
	a := m.records.get(repository, id)
	return imageshare.Access{Imported: a.Imported && !m.verify.required(repository, false), Public: a.Public, Secrets: a.Secrets}
}

// PullSecrets returns the credentials for an image in secrets, as they are recorded.
func PullSecrets(image string, secrets []*corev1.Secret) (list []imageshare.Secret) {
	for _, c := range lookup(image, secrets) {
		list = append(list, *c.source)
	}
	return list
}
