// Package image ensures that the images of containers are on the node. It implements pull policies,
// pull secrets, and back-off after failures.
package image

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/distribution/reference"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/record"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/agent/kubelet/backoff"
	"skiff/agent/kubelet/container"
	"skiff/agent/kubelet/image/provider"
	"skiff/internal/protocol/imageshare"
	"skiff/runtime/cri"
)

// Errors of Ensure. Their texts are the reasons in a container's waiting state.
var (
	ErrImagePull        = errors.New("ErrImagePull")
	ErrImagePullBackOff = errors.New("ImagePullBackOff")
	ErrImageNeverPull   = errors.New("ErrImageNeverPull")
	ErrImageInspect     = errors.New("ImageInspectError")
	ErrInvalidImageName = errors.New("InvalidImageName")
	// ErrRegistryUnavailable and ErrSignatureValidation are prefixes of the runtime's pull errors
	// (KEP-3542).
	ErrRegistryUnavailable = errors.New("RegistryUnavailable")
	ErrSignatureValidation = errors.New("SignatureValidationFailed")
)

// Manager pulls images. It is safe for concurrent use.
type Manager struct {
	images    cri.Images
	events    record.EventRecorder
	backoff   *backoff.Backoff
	slots     slots
	failures  failures
	verify    Verification
	records   *pullRecords
	providers *provider.Providers
	peers     *imageshare.Client
	fallback  func() bool
	log       *slog.Logger
}

// Config configures a Manager. The zero value is usable.
type Config struct {
	// Verification decides which images that are already on the node require credentials.
	Verification Verification
	// RecordFile is the file that records which credentials gave access to which image. If it is
	// "", records are lost when the process ends.
	RecordFile string
	// Providers are plugins with credentials for all pods, or nil.
	Providers *provider.Providers
	// Peers gets images from other nodes. Only the embedded runtime uses it. If it is nil, there are none.
	Peers *imageshare.Client
	// Fallback reports whether the pull policy Always accepts the image on the node while its registry is unavailable.
	// If it is nil, it does not.
	Fallback func() bool
	Log      *slog.Logger
}

// New returns a Manager that uses events to record events.
func New(images cri.Images, events record.EventRecorder, cfg Config) *Manager {
	m := &Manager{
		images: images, events: events,
		backoff: backoff.New(10*time.Second, 5*time.Minute),
		verify:  cfg.Verification, providers: cfg.Providers, peers: cfg.Peers, fallback: cfg.Fallback, log: cfg.Log,
	}
	m.log = cmp.Or(m.log, slog.New(slog.DiscardHandler))
	if m.peers == nil {
		m.peers = &imageshare.Client{}
	}
	var err error
	m.records, err = openPullRecords(cfg.RecordFile)
	m.logRecordError(err)
	return m
}

// logRecordError logs that pull records could not be read or written. Pods are then verified again.
func (m *Manager) logRecordError(err error) {
	if err != nil {
		m.log.Error("cannot update image pull records, pods with pull secrets may have to pull images again", "err", err)
	}
}

// PruneRecords removes the records of images that no longer exist. ids are the images that existed
// on the node at the given time.
func (m *Manager) PruneRecords(ids []string, asked time.Time) {
	m.logRecordError(m.records.prune(ids, asked))
}

// RecordImported records that the images with these names were imported. Every pod may use them.
func (m *Manager) RecordImported(ctx context.Context, names []string) error {
	var errs []error
	for _, name := range names {
		resp, err := m.images.ImageStatus(ctx, &runtimeapi.ImageStatusRequest{Image: &runtimeapi.ImageSpec{Image: name}})
		if err == nil && resp.GetImage() != nil {
			err = m.records.recordImported(imageshare.Repository(name), resp.Image.Id)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("record that image %s was imported: %w", name, err))
		}
	}
	return errors.Join(errs...)
}

// Request specifies the image to get.
type Request struct {
	Pod *corev1.Pod
	// Container is the name of the container. Image is its image or that of an image volume.
	Container, Image string
	Policy           corev1.PullPolicy
	Secrets          []*corev1.Secret
	Sandbox          *runtimeapi.PodSandboxConfig
	RuntimeHandler   string
}

// Ensure returns the image, and pulls it if needed. Errors wrap one of this package's errors and
// have a message for the user.
func (m *Manager) Ensure(ctx context.Context, r Request) (*runtimeapi.Image, error) {
	name, err := WithTag(r.Image)
	if err != nil {
		msg := fmt.Sprintf("Failed to apply default image tag %q: %v", r.Image, err)
		m.event(r, corev1.EventTypeWarning, "InspectFailed", msg)
		return nil, Error{ErrInvalidImageName, msg}
	}
	spec := &runtimeapi.ImageSpec{Image: name, UserSpecifiedImage: r.Image, RuntimeHandler: r.RuntimeHandler, Annotations: r.Pod.Annotations}
	if r.Policy == corev1.PullAlways {
		if img := m.inherited(ctx, r, spec); img != nil {
			return img, nil
		}
		return m.pull(ctx, r, spec)
	}
	present, err := m.images.ImageStatus(ctx, &runtimeapi.ImageStatusRequest{Image: spec})
	if err != nil {
		msg := fmt.Sprintf("Failed to inspect image %q: %v", r.Image, err)
		m.event(r, corev1.EventTypeWarning, "InspectFailed", msg)
		return nil, Error{ErrImageInspect, msg}
	}
	switch {
	case present.GetImage() != nil && m.accessible(r, spec.Image, present.Image):
		m.event(r, corev1.EventTypeNormal, "Pulled", fmt.Sprintf("Container image %q already present on machine and can be accessed by the pod", r.Image))
		return present.Image, nil
	case r.Policy == corev1.PullNever:
		msg := fmt.Sprintf("Container image %q is not present with pull policy of Never", r.Image)
		if present.GetImage() != nil {
			msg = fmt.Sprintf("Container image %q is present, but was pulled with credentials that the pod does not have, and the pull policy Never prevents checking access with the registry: "+
				"add the Secret to imagePullSecrets, or import the image on the node", r.Image)
		}
		m.event(r, corev1.EventTypeWarning, "ErrImageNeverPull", msg)
		m.explainMissingDigest(ctx, r)
		return nil, Error{ErrImageNeverPull, msg}
	}
	return m.pull(ctx, r, spec)
}

// accessible reports whether a pod may use an image that is on the node, because the pod has
// credentials for it or does not need any.
func (m *Manager) accessible(r Request, name string, img *runtimeapi.Image) bool {
	named, err := reference.ParseDockerRef(name)
	if err != nil {
		return false
	}
	names := slices.Concat(img.RepoTags, img.RepoDigests)
	if !m.verify.required(named.Name(), m.records.pulled(named, img.Id, names)) {
		return true
	}
	allowed, err := m.records.allowed(named.Name(), img.Id, lookup(name, r.Secrets))
	m.logRecordError(err)
	return allowed
}

// RetryAfter returns the time until the image may be pulled again.
func (m *Manager) RetryAfter(r Request) time.Duration {
	return m.backoff.Remaining(key(r), time.Time{}, time.Now())
}

// Forget removes the back-off state of a pod's pulls.
func (m *Manager) Forget(pod *corev1.Pod) {
	m.backoff.ForgetPrefix(string(pod.UID) + "_")
	m.failures.forget(string(pod.UID) + "_")
}

func key(r Request) string { return string(r.Pod.UID) + "_" + r.Image }

func (m *Manager) event(r Request, kind, reason, message string) {
	m.events.Event(container.Ref(r.Pod, r.Container), kind, reason, message)
}

// Error explains why an image is not available.
type Error struct {
	// Kind is one of this package's errors.
	Kind    error
	Message string
}

func (e Error) Error() string { return e.Message }

// Unwrap returns the kind.
func (e Error) Unwrap() error { return e.Kind }

// WithTag adds the tag "latest" to an image name that has neither tag nor digest.
func WithTag(image string) (string, error) {
	named, err := reference.ParseDockerRef(image)
	if err != nil {
		return "", fmt.Errorf("couldn't parse image name %q: %w", image, err)
	}
	parsed, err := reference.Parse(image)
	if err != nil {
		return "", err
	}
	_, tagged := parsed.(reference.Tagged)
	_, digested := parsed.(reference.Digested)
	if !tagged && !digested {
		if t, ok := named.(reference.Tagged); ok {
			return image + ":" + t.Tag(), nil
		}
	}
	return image, nil
}

// Imported returns the names of the images that were imported, each with its ID.
func (m *Manager) Imported(ctx context.Context) (map[string]string, error) {
	resp, err := m.images.ListImages(ctx, &runtimeapi.ListImagesRequest{})
	imported := map[string]string{}
	for _, image := range resp.GetImages() {
		for _, name := range slices.Concat(image.RepoTags, image.RepoDigests) {
			if m.records.get(imageshare.Repository(name), image.Id).Imported {
				imported[name] = image.Id
			}
		}
	}
	return imported, err
}
