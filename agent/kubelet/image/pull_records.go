package image

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/distribution/reference"

	"skiff/internal/files/atomicfile"
	"skiff/internal/protocol/imageshare"
)

// maxPullSecrets limits how many Secrets are recorded per image, since tenants can create any
// number of them. Pods whose Secret was dropped are verified again.
const maxPullSecrets = 100

// pullRecords stores which images the kubelet has pulled, and with which credentials. The records
// survive restarts. A pod may use an image on the node only if it could have pulled it.
type pullRecords struct {
	// path is the file of the records, "" for none.
	path string

	mu    sync.Mutex
	state recordedState
	// running counts the pulls in progress by full image name.
	running map[string]int
	// written is when the record of each image was last written by this process.
	written map[string]time.Time
}

// recordedState is the content of the file.
type recordedState struct {
	// Pulling are the images whose pull has started. If a crash interrupted a pull, the image may
	// exist, but no credentials are known to give access to it.
	Pulling []string `json:"pulling,omitempty"`
	// Pulled maps image IDs and repositories to the access to the image. It includes imported
	// images.
	Pulled map[string]map[string]access `json:"pulled,omitempty"`
	// Inherited is when the node took over the images of another distribution.
	Inherited time.Time `json:"inherited,omitzero"`
}

// access describes who may use an image from a repository.
type access struct {
	// Everyone is true if the image was pulled without a pod's credentials.
	Everyone bool `json:"everyone,omitempty"`
	// Public is true if the node's credentials were not needed either, so that pods on other nodes may use it.
	Public bool `json:"public,omitempty"`
	// Imported is true if an administrator has imported the image on the node, whether or not it
	// was also pulled.
	Imported bool         `json:"imported,omitempty"`
	Secrets  []pullSecret `json:"secrets,omitempty"`
}

// pullSecret is a Secret whose credentials gave access to an image.
type pullSecret = imageshare.Secret

// openPullRecords reads the file. If it is damaged, which only a disk error can cause, the records
// start empty. Existing images then count as preloaded. Otherwise no pod could start on a node that
// cannot reach its registry.
func openPullRecords(path string) (*pullRecords, error) {
	p := &pullRecords{path: path, running: map[string]int{}, written: map[string]time.Time{}}
	if path == "" {
		return p, nil
	}
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return p, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &p.state)
	}
	if err != nil {
		p.state = recordedState{}
		return p, fmt.Errorf("cannot read image pull records, starting with empty ones: %s: %w", path, err)
	}
	return p, nil
}

// save writes the file and syncs it to disk, so that after a power failure no image exists without
// its record.
func (p *pullRecords) save() error {
	if p.path == "" {
		return nil
	}
	return atomicfile.WriteJSON(p.path, p.state)
}

// recordIntent records that a pull has started.
func (p *pullRecords) recordIntent(image string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.running[image]++
	if slices.Contains(p.state.Pulling, image) {
		return nil
	}
	p.state.Pulling = append(p.state.Pulling, image)
	return p.save()
}

// recordFailed records that a pull has failed.
func (p *pullRecords) recordFailed(image string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.end(image)
}

// recordPulled records that an image was pulled with the credentials of secret. nil means without
// a pod's credentials, and public without the node's as well.
func (p *pullRecords) recordPulled(image, repository, id string, secret *pullSecret, public bool) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.allow(repository, id, secret)
	if a := p.state.Pulled[id][repository]; public {
		a.Public = true
		p.set(repository, id, a)
	}
	return p.end(image)
}

func (p *pullRecords) end(image string) error {
	if p.running[image]--; p.running[image] <= 0 {
		delete(p.running, image)
		p.state.Pulling = slices.DeleteFunc(p.state.Pulling, func(name string) bool { return name == image })
	}
	return p.save()
}

// recordImported records that an image was imported.
func (p *pullRecords) recordImported(repository, id string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	a := p.state.Pulled[id][repository]
	if a.Imported {
		p.written[id] = time.Now()
		return nil
	}
	a.Imported = true
	p.set(repository, id, a)
	return p.save()
}

func (p *pullRecords) set(repository, id string, a access) {
	if p.state.Pulled == nil {
		p.state.Pulled = map[string]map[string]access{}
	}
	if p.state.Pulled[id] == nil {
		p.state.Pulled[id] = map[string]access{}
	}
	p.written[id] = time.Now()
	p.state.Pulled[id][repository] = a
}

func (p *pullRecords) allow(repository, id string, secret *pullSecret) {
	a := p.state.Pulled[id][repository]
	switch {
	case a.Everyone:
	case secret == nil:
		a.Everyone, a.Secrets = true, nil
	default:
		a.Secrets = slices.DeleteFunc(slices.Clone(a.Secrets), secret.IsObject)
		a.Secrets = append(a.Secrets, *secret)
		a.Secrets = a.Secrets[max(0, len(a.Secrets)-maxPullSecrets):]
	}
	p.set(repository, id, a)
}

// pulled reports whether the kubelet has pulled an image, or has started to. image is the name that
// the pod uses, and names are all names of the image. If the kubelet never pulled from the image's
// repository, the image counts as imported, even if the kubelet has pulled the same image from
// another repository.
func (p *pullRecords) pulled(image reference.Named, id string, names []string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if a, known := p.state.Pulled[id][image.Name()]; known {
		return !a.Imported
	}
	// The pod may also refer to the image by its ID, which is not in names.
	byName := slices.Contains(names, image.String())
	return !byName && len(p.state.Pulled[id]) > 0 || slices.ContainsFunc(p.state.Pulling, func(other string) bool {
		return slices.Contains(names, other) && (!byName || imageshare.Repository(other) == image.Name())
	})
}

// pulledAt reports whether the kubelet has pulled an image that was never imported, and when. The time is zero if that was
// before this process started.
func (p *pullRecords) pulledAt(id string) (at time.Time, pulled bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, a := range p.state.Pulled[id] {
		if a.Imported {
			return time.Time{}, false
		}
		pulled = true
	}
	return p.written[id], pulled
}

// get returns who may use an image.
func (p *pullRecords) get(repository, id string) access {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.state.Pulled[id][repository]
}

// allowed reports whether one of the credentials gives access to an image. They match if either the
// Secret or its content is the same as in the records.
func (p *pullRecords) allowed(repository, id string, credentials []credential) (bool, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	a := p.state.Pulled[id][repository]
	if a.Everyone {
		return true, nil
	}
	for _, c := range credentials {
		i := slices.IndexFunc(a.Secrets, c.source.Same)
		if i < 0 {
			continue
		}
		if slices.Contains(a.Secrets, *c.source) {
			return true, nil
		}
		p.allow(repository, id, c.source)
		return true, p.save()
	}
	return false, nil
}

// prune removes the records of images that no longer exist. ids are the images that existed at the
// time asked.
func (p *pullRecords) prune(ids []string, asked time.Time) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	before := len(p.state.Pulled)
	maps.DeleteFunc(p.state.Pulled, func(id string, _ map[string]access) bool {
		gone := !slices.Contains(ids, id) && p.written[id].Before(asked)
		if gone {
			delete(p.written, id)
		}
		return gone
	})
	if len(p.state.Pulled) == before {
		return nil
	}
	return p.save()
}
