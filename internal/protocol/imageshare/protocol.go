package imageshare

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"io"
	"time"

	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"
)

// Path is the prefix of the operations of a server, NodePath that of a node's API.
const (
	Path     = "/skiff/v1/images/"
	NodePath = "/sharedImages/"
)

// Operations.
const (
	OpFind     = "find"
	OpLocate   = "locate"
	OpManifest = "manifest"
	OpBlob     = "blob"
	OpOffer    = "offer"
	OpTurn     = "turn"
)

const (
	// SourceLabel, with the value "true", marks agents that may say which image a tag means, as servers do. Nodes
	// cannot set labels with this prefix.
	SourceLabel = "node-restriction.kubernetes.io/image-source"
	// SharingLabel, with the value "false", marks nodes that neither send nor receive images.
	SharingLabel = "skiff.io/image-sharing"
)

// MaxWait is how long a node waits at most for others that pull the same image.
const MaxWait = 15 * time.Minute

// maxMessage limits a message in bytes. The largest is an Offer with a hundred Secrets.
const maxMessage = 128 << 10

// Registry is what is known about the registry of an image.
type Registry string

// States of a registry.
const (
	NotAsked Registry = ""
	// Refused means that it does not have the image, or does not give it to the pod.
	Refused Registry = "refused"
	// Unavailable means that it has not decided.
	Unavailable Registry = "unavailable"
)

// Request is the body of all requests.
type Request struct {
	// Namespace and Pod name the pod that needs the image. Servers do not pass them on.
	Namespace string `json:"namespace,omitempty"`
	Pod       string `json:"pod,omitempty"`
	// Node is the node that needs the image. The server sets it.
	Node string `json:"node,omitempty"`
	// Image is the full name in the pod, with either a tag or a digest. Platform is the node's, such as linux/arm64.
	Image    string `json:"image"`
	Platform string `json:"platform"`
	// Root is the digest of the image's index or manifest. If it is set, only the repository of Image matters.
	Root digest.Digest `json:"root,omitempty"`

	// Registry is for OpFind.
	Registry Registry `json:"registry,omitempty"`
	// Wait is for OpLocate. The answer then waits for a node that is pulling the image. If the answer has no holders,
	// other nodes wait for this one until it closes the response.
	Wait bool `json:"wait,omitempty"`

	// Holder is the node that shall send the content with that Digest, from Offset bytes on.
	Holder string        `json:"holder,omitempty"`
	Digest digest.Digest `json:"digest,omitempty"`
	Offset int64         `json:"offset,omitempty"`
	// Proof is the result of Prove, for OpBlob.
	Proof string `json:"proof,omitempty"`
}

// Descriptor identifies an index or a manifest. Size is in bytes.
type Descriptor struct {
	MediaType string        `json:"mediaType"`
	Digest    digest.Digest `json:"digest"`
	Size      int64         `json:"size"`
}

// Offer is a node's answer to OpOffer.
type Offer struct {
	Root Descriptor `json:"root"`
	// Complete is true if the node has all content for the platform.
	Complete bool `json:"complete,omitempty"`
	// Updated is when the image got its name on the node.
	Updated time.Time `json:"updated"`
	Access  Access    `json:"access"`
}

// Access says which pods may use an image without asking its registry.
type Access struct {
	// Imported is true if an administrator has put the image on the node, Public if it was pulled without any
	// credentials. All pods may use it then.
	Imported bool `json:"imported,omitempty"`
	Public   bool `json:"public,omitempty"`
	// Secrets are those that the registry has accepted.
	Secrets []Secret `json:"secrets,omitempty"`
}

// Secret identifies a pull secret, and its credentials by their hash.
type Secret struct {
	UID       string `json:"uid"`
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	Hash      string `json:"hash"`
}

// Same reports whether s and o are the same Secret or contain the same credentials.
func (s Secret) Same(o Secret) bool { return s.IsObject(o) || s.Hash != "" && s.Hash == o.Hash }

// IsObject reports whether s and o are the same Secret.
func (s Secret) IsObject(o Secret) bool {
	return s.UID == o.UID && s.Namespace == o.Namespace && s.Name == o.Name
}

// Answer is a server's answer to OpFind and OpLocate.
type Answer struct {
	// Holders are nodes that have the image, in the order in which they should be tried.
	Holders []string `json:"holders,omitempty"`
	// Root is what the name means. Secret is the pod's Secret that gives access, nil if none is needed. Both are for OpFind.
	Root   Descriptor `json:"root,omitzero"`
	Secret *Secret    `json:"secret,omitempty"`
	// Hint tells the user why a node that has the image is not among the holders.
	Hint string `json:"hint,omitempty"`
}

// Prove returns the proof that a node has a manifest, which it can only have got from the registry or with a server's
// permission. The proof cannot be derived from the manifest's digest, and is of no use to other nodes.
func Prove(node string, manifest []byte) string {
	// The manifest must not be the key: HMAC replaces a long key with its hash, which is the digest.
	mac := hmac.New(sha256.New, []byte(node))
	mac.Write(manifest)
	return hex.EncodeToString(mac.Sum(nil))
}

// Decode reads a message, and returns an error if it is too large.
func Decode(r io.Reader, message any) error {
	return json.NewDecoder(io.LimitReader(r, maxMessage)).Decode(message)
}

// Repository returns a full name without its tag or digest, "" if it is invalid.
func Repository(image string) string {
	named, err := reference.ParseNormalizedNamed(image)
	if err != nil {
		return ""
	}
	return named.Name()
}
