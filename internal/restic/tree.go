package restic

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"math"
	"path"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sys/unix"
)

const (
	// largeTree is the size in bytes above which the JSON of a directory is only in memory compressed.
	largeTree = 512 << 10
	// MaxDepth bounds the levels of directories.
	MaxDepth = 500
)

// ErrTooDeep is returned for more than MaxDepth levels of directories.
var ErrTooDeep = fmt.Errorf("more than %d levels of directories", MaxDepth)

// The types of nodes.
const (
	File, Dir, Symlink            = "file", "dir", "symlink"
	BlockDevice, CharDevice, FIFO = "dev", "chardev", "fifo"
)

// Node is an entry of a directory.
type Node struct {
	Name       string      `json:"name"`
	Type       string      `json:"type"`
	Mode       fs.FileMode `json:"mode,omitempty"`
	ModTime    time.Time   `json:"mtime"`
	AccessTime time.Time   `json:"atime"`
	ChangeTime time.Time   `json:"ctime"`
	UID        uint32      `json:"uid"`
	GID        uint32      `json:"gid"`
	// Inode and DeviceID are equal for the names of a file with several Links.
	Inode    uint64 `json:"inode,omitempty"`
	DeviceID uint64 `json:"device_id,omitempty"`
	Size     int64  `json:"size,omitempty"`
	Links    uint64 `json:"links,omitempty"`
	// LinkTargetRaw is only used in JSON, for a LinkTarget that is not UTF-8.
	LinkTarget    string      `json:"linktarget,omitempty"`
	LinkTargetRaw []byte      `json:"linktarget_raw,omitempty"`
	Attributes    []Attribute `json:"extended_attributes,omitempty"`
	Device        uint64      `json:"device,omitempty"`
	// Content has the data blobs of a file, and Subtree is the tree of a directory.
	Content []ID `json:"content"`
	Subtree ID   `json:"subtree,omitzero"`
}

// Attribute is an extended attribute.
type Attribute struct {
	Name  string `json:"name"`
	Value []byte `json:"value"`
}

// Permissions returns the mode for chmod(2).
func (n *Node) Permissions() uint32 {
	mode := uint32(n.Mode.Perm())
	for i, bit := range specialBits {
		if n.Mode&bit != 0 {
			mode |= unix.S_ISVTX << i
		}
	}
	return mode
}

// SetPermissions adds those in the mode of stat(2).
func (n *Node) SetPermissions(mode uint32) {
	n.Mode |= fs.FileMode(mode).Perm()
	for i, bit := range specialBits {
		if mode&(unix.S_ISVTX<<i) != 0 {
			n.Mode |= bit
		}
	}
}

var specialBits = [...]fs.FileMode{fs.ModeSticky, fs.ModeSetgid, fs.ModeSetuid}

// TreeWriter builds a tree blob.
type TreeWriter struct {
	w     *Writer
	text  bytes.Buffer
	nodes int
	// These are set for a large tree.
	stream     *zstd.Encoder
	compressed bytes.Buffer
	sum        hash.Hash
	size       int64
}

// NewTree begins a tree.
func (w *Writer) NewTree() *TreeWriter {
	t := &TreeWriter{w: w}
	t.text.WriteString(`{"nodes":[`)
	return t
}

// Add adds a node, whose name must sort after the previous one.
func (t *TreeWriter) Add(n Node) error {
	quoted := strconv.Quote(n.Name)
	if n.Name = quoted[1 : len(quoted)-1]; !utf8.ValidString(n.LinkTarget) {
		n.LinkTargetRaw = []byte(n.LinkTarget)
	}
	if n.Type == File && n.Content == nil {
		n.Content = []ID{}
	}
	if t.nodes++; t.nodes > 1 {
		t.text.WriteByte(',')
	}
	if err := json.NewEncoder(&t.text).Encode(&n); err != nil {
		return err
	}
	if t.text.Truncate(t.text.Len() - 1); t.text.Len() < largeTree {
		return nil
	}
	return t.compress()
}

func (t *TreeWriter) compress() error {
	if t.stream == nil {
		t.stream, t.sum = newEncoder(&t.compressed, 1), sha256.New()
	}
	n, err := t.text.WriteTo(io.MultiWriter(t.stream, t.sum))
	if t.size += n; t.size > math.MaxInt32 || t.compressed.Len() > maxTreeBlob-2*window {
		return errors.New("the directory has too many files")
	}
	return err
}

// Save adds the tree to the repository.
func (t *TreeWriter) Save() (ID, error) {
	if t.text.WriteString("]}\n"); t.stream == nil {
		return t.w.Save(Tree, t.text.Bytes())
	}
	if err := errors.Join(t.compress(), t.stream.Close()); err != nil {
		return ID{}, err
	}
	h := Handle{ID(t.sum.Sum(nil)), Tree}
	if !t.w.Has(h) {
		t.w.pending.Store(h, nil)
		t.w.pack(entry{Handle: h, Uncompressed: uint32(t.size)}, t.compressed.Bytes())
	}
	return h.ID, nil
}

// TreeReader reads the nodes of a tree in the order of their names. The zero value is an empty tree.
type TreeReader struct {
	in   *json.Decoder
	last *Node
}

// OpenTree loads a tree.
func (b *Blobs) OpenTree(ctx context.Context, id ID) (TreeReader, error) {
	l, err := b.load(ctx, Handle{id, Tree}, &Buffer{})
	if err != nil {
		return TreeReader{}, err
	}
	in := json.NewDecoder(bytes.NewReader(l.plain))
	if l.plain == nil {
		in = json.NewDecoder(decompress(l.stored))
	}
	for _, want := range []json.Token{json.Delim('{'), "nodes", json.Delim('[')} {
		if got, _ := in.Token(); got != want {
			return TreeReader{}, fmt.Errorf("%w: tree %s is invalid", ErrDamaged, id.Short())
		}
	}
	return TreeReader{in: in}, nil
}

// Next returns the next node, nil at the end. Its name is one element of a path, and differs from all earlier ones.
func (t *TreeReader) Next() (*Node, error) {
	if t.in == nil || !t.in.More() {
		return nil, nil
	}
	n := &Node{}
	err := t.in.Decode(n)
	if err == nil {
		n.Name, err = strconv.Unquote(`"` + n.Name + `"`)
	}
	if err != nil || n.Name == "" || n.Name == "." || n.Name == ".." || strings.ContainsAny(n.Name, "/\x00") || t.last != nil && n.Name <= t.last.Name {
		t.in = nil
		return nil, fmt.Errorf("%w: a directory has the invalid entry %.100q", ErrDamaged, n.Name)
	}
	if n.LinkTargetRaw != nil {
		n.LinkTarget, n.LinkTargetRaw = string(n.LinkTargetRaw), nil
	}
	t.last = n
	return n, nil
}

// Find advances to the node with a name, and returns it. If there is none, it returns a zero one.
func (t *TreeReader) Find(name string) *Node {
	for t.last == nil || t.last.Name < name {
		if n, _ := t.Next(); n == nil {
			return &Node{}
		}
	}
	if t.last.Name != name {
		return &Node{}
	}
	return t.last
}

// EachNode calls visit for the nodes of a tree, until it fails.
func (b *Blobs) EachNode(ctx context.Context, id ID, visit func(*Node) error) error {
	t, err := b.OpenTree(ctx, id)
	for err == nil && ctx.Err() == nil {
		var n *Node
		if n, err = t.Next(); n == nil {
			return err
		}
		err = visit(n)
	}
	return cmp.Or(err, context.Cause(ctx))
}

// Lookup returns the node at a path in the Root of a snapshot's tree. "" is Root itself.
func (b *Blobs) Lookup(ctx context.Context, tree ID, name string) (*Node, error) {
	n := &Node{Type: Dir, Subtree: tree}
	for element := range strings.SplitSeq(path.Join(Root, path.Clean("/"+name)), "/") {
		if n.Type != Dir {
			return nil, fmt.Errorf("%q is not a directory", n.Name)
		}
		t, err := b.OpenTree(ctx, n.Subtree)
		if err != nil {
			return nil, err
		}
		if n = t.Find(element); n.Name == "" {
			return nil, fmt.Errorf("the backup has no file %q", name)
		}
	}
	return n, nil
}
