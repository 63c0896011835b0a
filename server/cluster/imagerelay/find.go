package imagerelay

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"skiff/internal/order"
	"skiff/internal/protocol/imageshare"
)

// maxManifest is the size of the largest index or manifest that containerd accepts from a registry, in bytes.
const maxManifest = 4 * 1048 * 1048

// find says which image the name means, if nodes have one that the pod may use without its registry.
func (c *call) find(ctx context.Context) (answer imageshare.Answer) {
	req, nodes := c.req, c.others()
	req.Root = ""
	if req.Registry == imageshare.NotAsked {
		// Every pull begins with this question, so other nodes must not be able to delay it.
		nodes = slices.DeleteFunc(nodes, func(n *corev1.Node) bool { return !c.trusts(n) })
	}
	var usable []offer
	for _, o := range c.offers(ctx, c.likeliest(nodes, req, ""), req) {
		if !c.considers(o) {
			continue
		}
		if hint := c.objection(o); hint != "" {
			answer.Hint = cmp.Or(answer.Hint, hint)
		} else {
			usable = append(usable, o)
		}
	}
	if len(usable) == 0 {
		return answer
	}
	return c.choose(ctx, usable)
}

// considers reports whether the pod may use an offered image, given what the registry has said.
func (c *call) considers(o offer) bool {
	if o.Root.Digest.Validate() != nil || o.Root.Size <= 0 || o.Root.Size > maxManifest || len(o.Root.MediaType) > 255 {
		return false
	}
	// A copy of a pulled image must not hide a newer image, or overrule the registry.
	if !o.Access.Imported && c.req.Registry != imageshare.Unavailable {
		return false
	}
	_, granted := c.grant(o.Access)
	return granted
}

// objection tells the user why an offer cannot be used. It is "" if it can.
func (c *call) objection(o offer) string {
	switch {
	case !o.Complete:
		return fmt.Sprintf("node %s has the image, but not its content for %s: import an archive that includes this platform", o.node, c.req.Platform)
	case !o.trusted && !strings.HasSuffix(c.req.Image, "@"+o.Root.Digest.String()):
		return fmt.Sprintf("node %s has an image with this name, but agents are not trusted to say which image a name means: "+
			"import it on a server, or trust this agent with `skiff kubectl label node %[1]s %s=true`", o.node, imageshare.SourceLabel)
	}
	return ""
}

// choose returns the best of the usable offers: that of a trusted node, an import, the latest.
func (c *call) choose(ctx context.Context, usable []offer) imageshare.Answer {
	best := slices.MinFunc(usable, func(a, b offer) int {
		if !a.trusted && !b.trusted {
			return 0 // their order is random, so that a node that lies does not always win
		}
		return cmp.Or(order.TrueFirst(a.trusted, b.trusted), order.TrueFirst(a.Access.Imported, b.Access.Imported), b.Updated.Compare(a.Updated), cmp.Compare(a.node, b.node))
	})
	answer := imageshare.Answer{Root: best.Root}
	answer.Secret, _ = c.grant(best.Access)
	for _, o := range usable {
		if o.Root != best.Root {
			continue
		}
		answer.Holders = append(answer.Holders, o.node)
		// A node could call an image public of which another one then sends the content.
		if secret, _ := c.grant(o.Access); secret != nil && !best.trusted {
			answer.Secret = secret
		}
	}
	if best.trusted { // it has decided about access, so the content can come from anywhere
		req := c.req
		req.Root = best.Root.Digest
		for _, node := range c.holders(ctx, req, best.node) {
			if !slices.Contains(answer.Holders, node) {
				answer.Holders = append(answer.Holders, node)
			}
		}
	}
	answer.Holders = answer.Holders[:min(len(answer.Holders), maxHolders)]
	return answer
}
