package image

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/distribution/reference"
	"google.golang.org/grpc/status"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	corev1 "k8s.io/api/core/v1"

	"skiff/internal/host/hostnet"
	"skiff/internal/protocol/imageshare"
)

func (m *Manager) pull(ctx context.Context, r Request, spec *runtimeapi.ImageSpec) (*runtimeapi.Image, error) {
	if m.RetryAfter(r) > 0 {
		msg := fmt.Sprintf("Back-off pulling image %q", r.Image)
		m.event(r, corev1.EventTypeNormal, "BackOff", msg)
		if last := m.failures.get(key(r)); last != "" {
			msg += ": " + last
		}
		return nil, Error{ErrImagePullBackOff, msg}
	}
	m.event(r, corev1.EventTypeNormal, "Pulling", fmt.Sprintf("Pulling image %q", r.Image))
	queued := time.Now()
	release, err := m.slots.acquire(ctx, r.Pod.Namespace)
	if err != nil {
		return nil, err
	}
	defer release()
	began := time.Now()
	img, sources, err := m.pullShared(ctx, r, spec)
	if err != nil {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if unavailable, ok := err.(unavailableError); ok {
			if img := m.fallBack(ctx, r, spec, err); img != nil {
				return img, nil
			}
			err = unavailable.error
		}
		failure := m.failed(r, hostnet.ExplainPull(err))
		m.explainMissingDigest(ctx, r)
		m.explainPullPolicy(ctx, r, spec)
		return nil, failure
	}
	m.backoff.Forget(key(r))
	m.failures.forget(key(r))
	now := time.Now()
	m.event(r, corev1.EventTypeNormal, "Pulled", fmt.Sprintf("Successfully pulled image %q in %v (%v including waiting). Image size: %v bytes.%s",
		r.Image, now.Sub(began).Truncate(time.Millisecond), now.Sub(queued).Truncate(time.Millisecond), img.GetSize(), sources))
	return img, nil
}

// unavailableError is the error of a pull from a registry that has neither answered nor refused.
type unavailableError struct{ error }

// fallBack returns the image on the node if the pod may use it without its registry, nil otherwise.
func (m *Manager) fallBack(ctx context.Context, r Request, spec *runtimeapi.ImageSpec, why error) *runtimeapi.Image {
	if m.fallback == nil || !m.fallback() {
		return nil
	}
	img := m.usable(ctx, r, spec)
	if img != nil {
		m.event(r, corev1.EventTypeWarning, "RegistryUnavailable", fmt.Sprintf("Using the image %q that is on the node, which may be out of date, because its registry is unavailable: %v", r.Image, why))
	}
	return img
}

// usable returns the image on the node if the pod has access to it, nil otherwise.
func (m *Manager) usable(ctx context.Context, r Request, spec *runtimeapi.ImageSpec) *runtimeapi.Image {
	present, err := m.images.ImageStatus(ctx, &runtimeapi.ImageStatusRequest{Image: spec})
	if err != nil || present.GetImage() == nil || !m.accessible(r, spec.Image, present.Image) {
		return nil
	}
	return present.Image
}

// explainPullPolicy reports if only the pull policy keeps a container from using an image on the node.
func (m *Manager) explainPullPolicy(ctx context.Context, r Request, spec *runtimeapi.ImageSpec) {
	if r.Policy == corev1.PullAlways && m.usable(ctx, r, spec) != nil {
		m.event(r, corev1.EventTypeWarning, "PullPolicyAlways", fmt.Sprintf("The node has the image %s, but the pull policy Always needs its registry. "+
			"To use the node's image, set imagePullPolicy to IfNotPresent", r.Image))
	}
}

// failed records a failed pull and returns the error for the pod's status.
func (m *Manager) failed(r Request, err error) error {
	m.event(r, corev1.EventTypeWarning, "Failed", fmt.Sprintf("Failed to pull image %q: %v", r.Image, err))
	m.backoff.Next(key(r), time.Time{}, time.Now())
	out := classify(r.Image, err)
	m.failures.set(key(r), fmt.Sprintf("%s: %s", out.Kind, out.Message))
	return out
}

func classify(image string, err error) Error {
	text := status.Convert(err).Message()
	if rest, ok := strings.CutPrefix(text, ErrRegistryUnavailable.Error()); ok {
		return Error{ErrRegistryUnavailable, fmt.Sprintf("image pull failed for %s because the registry is unavailable%s", image, rest)}
	}
	if rest, ok := strings.CutPrefix(text, ErrSignatureValidation.Error()); ok {
		return Error{ErrSignatureValidation, fmt.Sprintf("image pull failed for %s because the signature validation failed%s", image, rest)}
	}
	return Error{ErrImagePull, err.Error()}
}

// pullWithSecrets pulls the image, with the matching credentials if there are any, and records
// which of them gave access.
func (m *Manager) pullWithSecrets(ctx context.Context, r Request, spec *runtimeapi.ImageSpec, named reference.Named, peers *imageshare.Pull) (*runtimeapi.Image, error) {
	if err := m.records.recordIntent(named.String()); err != nil {
		m.logRecordError(m.records.recordFailed(named.String()))
		return nil, fmt.Errorf("record pull of image %q: %w", spec.Image, err)
	}
	img, used, err := m.tryCredentials(imageshare.NewContext(ctx, peers), r, spec)
	if err != nil {
		m.logRecordError(m.records.recordFailed(named.String()))
		return nil, err
	}
	secret, public := used.source, used.auth == nil && peers.Anonymous()
	if granted, found := peers.Found(); found { // the registry has not seen the credentials
		secret, public = granted, granted == nil
	}
	m.logRecordError(m.records.recordPulled(named.String(), named.Name(), img.Id, secret, public))
	return img, nil
}

// tryCredentials tries the matching credentials in turn. It also returns those that gave
// access, which are empty if none were needed.
func (m *Manager) tryCredentials(ctx context.Context, r Request, spec *runtimeapi.ImageSpec) (*runtimeapi.Image, credential, error) {
	credentials := append(lookup(spec.Image, r.Secrets), m.nodeCredentials(ctx, spec.Image)...)
	if len(credentials) == 0 {
		img, err := m.pullOnce(ctx, r, spec, nil)
		return img, credential{}, err
	}
	var errs []error
	for _, c := range credentials {
		img, err := m.pullOnce(ctx, r, spec, c.auth)
		if err == nil {
			return img, c, nil
		}
		errs = append(errs, err)
	}
	if len(errs) == 1 {
		return nil, credential{}, errs[0]
	}
	return nil, credential{}, errors.Join(errs...)
}

func (m *Manager) pullOnce(ctx context.Context, r Request, spec *runtimeapi.ImageSpec, auth *runtimeapi.AuthConfig) (*runtimeapi.Image, error) {
	resp, err := m.images.PullImage(ctx, &runtimeapi.PullImageRequest{Image: spec, Auth: auth, SandboxConfig: r.Sandbox})
	if err != nil {
		return nil, err
	}
	pulled, err := m.images.ImageStatus(ctx, &runtimeapi.ImageStatusRequest{Image: &runtimeapi.ImageSpec{Image: resp.ImageRef, RuntimeHandler: spec.RuntimeHandler}})
	if err != nil {
		return nil, err
	}
	if pulled.GetImage() == nil {
		return nil, fmt.Errorf("image %q does not exist after it was pulled", spec.Image)
	}
	return pulled.Image, nil
}
