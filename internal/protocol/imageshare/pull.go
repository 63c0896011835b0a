package imageshare

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/opencontainers/go-digest"
)

const (
	// answerTimeout is how long a server may take to begin its answer to OpFind or OpLocate.
	answerTimeout = 20 * time.Second
	// maxDownloads limits the concurrent downloads of a pull from other nodes.
	maxDownloads = 3
	// maxRetries limits how often a pull begins again because of wrong content.
	maxRetries = 16
)

// Pull is the use of other nodes for one pull. The kubelet begins it, and passes it to the embedded runtime in the
// context of PullImage. Whatever goes wrong with servers and nodes, the pull continues with the registry.
//
//	Begin ─▶ Find ─▶ registry ─▶ Resolved, or Find again ─▶ Open ... ─▶ Retry, or Close
type Pull struct {
	client *Client
	// byName is true if other nodes may say what the image's name means.
	byName    bool
	downloads chan struct{}
	// locating is held while a server is asked for holders.
	locating sync.Mutex

	mu      sync.Mutex
	request Request
	// found is the answer that has replaced the registry's, nil if there is none. registry is the state in which it was asked for.
	found    *Answer
	registry Registry
	// asked is true once the imports were searched, and alone once only the registry is left.
	asked, alone bool
	// holders are valid if located is true.
	holders []string
	located bool
	// failed has the reasons for which nodes are no longer used.
	failed map[string]error
	// senders has the content of which nodes have sent something, with the node if it has sent all of it.
	senders map[digest.Digest]string
	// received counts bytes by node; "" is the registry.
	received map[string]int64
	retries  int
	hint     string
	// unused are the nodes that could have replaced the registry, if byName had been true.
	unused []string
	// unavailable is true if the registry was Unavailable when it was last asked.
	unavailable bool
	// private is true if the registry may have seen credentials of the node.
	private bool
	// turns end the node's turns to pull the image.
	turns []func()
}

// Begin begins a pull of an image, which is a full name, for a pod. If byName is false, only the registry can say what
// the name means and whether the pod may use it. The caller must call Close.
func (c *Client) Begin(namespace, pod, image string, byName bool) *Pull {
	return &Pull{
		client: c, byName: byName, alone: c.Transport == nil, request: Request{Namespace: namespace, Pod: pod, Image: image}, downloads: make(chan struct{}, maxDownloads),
		failed: map[string]error{}, senders: map[digest.Digest]string{}, received: map[string]int64{},
	}
}

// Close tells the nodes that wait for this one that the pull has ended.
func (p *Pull) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, end := range p.turns {
		end()
	}
}

type pullKey struct{}

// NewContext returns a context that carries a pull.
func NewContext(ctx context.Context, p *Pull) context.Context {
	return context.WithValue(ctx, pullKey{}, p)
}

// FromContext returns the pull in a context, nil if there is none.
func FromContext(ctx context.Context) *Pull {
	p, _ := ctx.Value(pullKey{}).(*Pull)
	return p
}

// Find asks the cluster what the image's name means, and reports whether it knows an image that the pod may use.
func (p *Pull) Find(ctx context.Context, platform string, registry Registry) (Descriptor, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.unavailable = registry == Unavailable
	if p.found != nil {
		return p.found.Root, true
	}
	if p.alone || registry == NotAsked && (p.asked || !p.byName) {
		return Descriptor{}, false
	}
	p.asked, p.request.Platform, p.request.Root = true, platform, ""
	req := p.request
	req.Registry = registry
	answer, end, err := p.ask(ctx, OpFind, req, answerTimeout)
	end()
	p.alone, p.hint = err != nil, answer.Hint
	if !p.byName {
		p.unused, p.hint = answer.Holders, ""
		return Descriptor{}, false
	}
	if p.holders = answer.Holders; len(p.usable()) == 0 {
		return Descriptor{}, false
	}
	p.found, p.registry, p.request.Root, p.located = &answer, registry, answer.Root.Digest, true
	return answer.Root, true
}

// Resolved says what the name means according to the registry. With wait, it waits for a node that is pulling the
// same image, or makes others wait for this one.
func (p *Pull) Resolved(ctx context.Context, platform string, root digest.Digest, wait bool) {
	p.mu.Lock()
	p.request.Platform, p.request.Root, p.holders, p.located = platform, root, nil, false
	p.mu.Unlock()
	if wait {
		p.locate(ctx, true)
	}
}

// locate asks for the holders, unless they are known.
func (p *Pull) locate(ctx context.Context, wait bool) {
	p.locating.Lock()
	defer p.locating.Unlock()
	p.mu.Lock()
	req, known := p.request, p.located || p.alone
	p.mu.Unlock()
	if known {
		return
	}
	req.Wait = wait
	answer, end, err := p.ask(ctx, OpLocate, req, MaxWait+answerTimeout)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.holders, p.located, p.alone, p.turns = answer.Holders, true, err != nil, append(p.turns, end)
}

// ask returns a server's answer. The request lasts until end is called, even if ctx ends after the answer.
func (p *Pull) ask(ctx context.Context, op string, req Request, timeout time.Duration) (answer Answer, end func(), err error) {
	lasting, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer context.AfterFunc(ctx, cancel)()
	defer time.AfterFunc(timeout, cancel).Stop()
	body, err := p.client.call(lasting, op, answerTimeout, req)
	if err != nil {
		return Answer{}, cancel, err
	}
	end = func() {
		cancel()
		body.Close()
	}
	if err := Decode(body, &answer); err != nil {
		return Answer{}, end, err
	}
	return answer, end, nil
}

// usable returns the holders that have not failed. The caller holds p.mu.
func (p *Pull) usable() []string {
	return slices.DeleteFunc(slices.Clone(p.holders), func(node string) bool {
		return p.alone || p.failed[node] != nil || p.client.distrusts(node)
	})
}

// fail stops using a node. The caller holds p.mu.
func (p *Pull) fail(node string, err error) {
	if p.failed[node] == nil {
		p.failed[node] = err
		p.client.failures.Add(1)
	}
}

// Retry reports whether other nodes may have caused the failure of an attempt, so that another one is worthwhile.
// damaged is the content that had another digest, if that was the error. The caller has discarded it.
func (p *Pull) Retry(damaged digest.Digest) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if sender, sent := p.senders[damaged]; sent && p.retries < maxRetries {
		p.retries++
		delete(p.senders, damaged)
		// If several have sent parts, it is not known whose was wrong. But all except the last have failed already.
		if sender != "" {
			p.fail(sender, fmt.Errorf("it sent wrong content for %s", damaged))
			p.client.distrust(sender)
			delete(p.received, sender)
		}
		return true
	}
	if p.found != nil {
		p.found, p.holders = nil, nil
		return p.registry == NotAsked
	}
	if p.alone || len(p.senders) == 0 {
		return false
	}
	p.alone = true
	return true
}

// Prove returns the proof for the blobs that a manifest lists.
func (p *Pull) Prove(manifest []byte) string { return Prove(p.client.Node, manifest) }

// SetPrivate says that the node has credentials of its own for the registry.
func (p *Pull) SetPrivate() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.private = true
}

// Anonymous reports whether the runtime has asked the registry without credentials of its own. It is false for
// runtimes that ignore the pull.
func (p *Pull) Anonymous() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.request.Root != "" && !p.private
}

// Found reports whether the cluster has granted access to the image in place of the registry, and because of which
// of the pod's Secrets: nil if all pods may use the image.
func (p *Pull) Found() (secret *Secret, found bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.found == nil {
		return nil, false
	}
	return p.found.Secret, true
}

// RegistryUnavailable reports whether the registry could not say what the image's name means, without having refused to.
func (p *Pull) RegistryUnavailable() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.unavailable
}

// Unused returns a node that has the image, if the registry has failed and the pull was not allowed to do without it.
func (p *Pull) Unused() (node string, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.unused) == 0 {
		return "", false
	}
	return p.unused[0], true
}

// Sources says where the content came from, such as "700 bytes from node a, 20 bytes from the registry". It is ""
// if no node has sent anything.
func (p *Pull) Sources() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	var list []string
	for _, node := range slices.Sorted(maps.Keys(p.received)) {
		if node != "" {
			list = append(list, fmt.Sprintf("%d bytes from node %s", p.received[node], node))
		}
	}
	if n := p.received[""]; n > 0 && len(list) > 0 {
		list = append(list, fmt.Sprintf("%d bytes from the registry", n))
	}
	return strings.Join(list, ", ")
}

// Problems says why nodes that have the image did not provide it. It is "" if there are none.
func (p *Pull) Problems() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	var list []string
	for _, node := range slices.Sorted(maps.Keys(p.failed)) {
		list = append(list, fmt.Sprintf("node %s has the image, but failed to send it: %v", node, p.failed[node]))
	}
	if p.hint != "" {
		list = append(list, p.hint)
	}
	return strings.Join(list, "; ")
}
