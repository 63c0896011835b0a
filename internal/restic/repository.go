package restic

import (
	"context"
	"crypto/sha3"
	"encoding/json"
	"fmt"
	"io"
	"path"

	"github.com/klauspost/compress/zstd"
	"github.com/restic/chunker"

	"skiff/internal/files/objectstore"
)

// maxSmallFile bounds all files but packs and indexes, in bytes.
const maxSmallFile = 16 << 10

// Repository is a store with its secrets.
type Repository struct {
	Store objectstore.Store
	Secrets
}

// Secrets are what a passphrase opens. restic only knows the Key, and so do nodes.
type Secrets struct {
	Key
	// Name is that of the repository, so that whoever stores it cannot pass it off as another.
	Name string `json:"skiff_name,omitempty"`
	// Signer, if set, authenticates the snapshots that Skiff has added.
	Signer []byte `json:"skiff_signer,omitempty"`
}

type config struct {
	Version    int         `json:"version"`
	ID         ID          `json:"id"`
	Polynomial chunker.Pol `json:"chunker_polynomial"`
}

// Polynomial returns the parameter of the chunker. The error is fs.ErrNotExist if there is no repository, and
// ErrDamaged if the key does not fit.
func (r *Repository) Polynomial(ctx context.Context) (chunker.Pol, error) {
	var c config
	if err := r.readJSON(ctx, "config", &c); err != nil {
		return 0, err
	}
	if c.Version != 2 {
		return 0, fmt.Errorf("%s has version %d of the format, not 2", r.Store.URL(""), c.Version)
	}
	return c.Polynomial, nil
}

// Init writes the repository's configuration. It follows from the key, so that a damaged one can be replaced.
func (r *Repository) Init(ctx context.Context) error {
	random := sha3.NewSHAKE256()
	_, _ = random.Write(r.Key.Encrypt) // never fails
	polynomial, err := chunker.DerivePolynomial(random)
	if err != nil {
		return err
	}
	c := config{Version: 2, Polynomial: polynomial}
	_, _ = random.Read(c.ID[:])
	return objectstore.Write(ctx, r.Store, "config", r.Key.Seal(nil, encode(c)))
}

// Destroy removes all files of a repository, in an order that never leaves a snapshot without its data.
func Destroy(ctx context.Context, s objectstore.Store) error {
	for _, dir := range []string{"snapshots", "index", "data", "locks", "keys", damagedDir} {
		if err := removeAll(ctx, s, dir); err != nil {
			return err
		}
	}
	err := s.Remove(ctx, "config")
	_ = s.Remove(ctx, "") // it stays if it has other files
	return err
}

func removeAll(ctx context.Context, s objectstore.Store, dir string) error {
	files, err := s.List(ctx, dir, false)
	for i := 0; err == nil && i < len(files); i++ {
		if name := dir + "/" + files[i].Name; files[i].IsDir && dir == "data" {
			err = removeAll(ctx, s, name)
		} else {
			err = s.Remove(ctx, name)
		}
	}
	if err == nil {
		_ = s.Remove(ctx, dir) // buckets have no directories
	}
	return err
}

func encode(v any) []byte {
	data, err := json.Marshal(v)
	if err != nil {
		panic(err) // impossible for the types of this package
	}
	return data
}

// compressedFile is the first byte of a file whose JSON is compressed.
const compressedFile = 2

// write stores a file that is not a pack in a directory, and returns its ID.
func (r *Repository) write(ctx context.Context, dir string, plain []byte) (ID, error) {
	sealed := r.Key.Seal(nil, plain)
	id := Hash(sealed)
	return id, objectstore.Write(ctx, r.Store, dir+"/"+id.String(), sealed)
}

// read returns the JSON in a file that is not a pack, and has at most limit bytes.
func (r *Repository) read(ctx context.Context, name string, limit int64) ([]byte, error) {
	data, err := objectstore.Read(ctx, r.Store, name, limit)
	if err != nil {
		return nil, err
	}
	if name != "config" && path.Base(name) != Hash(data).String() {
		return nil, fmt.Errorf("%w: %s has changed", ErrDamaged, r.Store.URL(name))
	}
	if data, err = r.Key.Open(data); err == nil && len(data) > 0 && data[0] == compressedFile {
		d, _ := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(uint64(max(limit, 1<<20)))) // the options are valid
		defer d.Close()
		data, err = d.DecodeAll(data[1:], nil)
	}
	if err != nil || int64(len(data)) > limit {
		return nil, fmt.Errorf("%w: %s cannot be decrypted", ErrDamaged, r.Store.URL(name))
	}
	return data, nil
}

func (r *Repository) readJSON(ctx context.Context, name string, v any) error {
	data, err := r.read(ctx, name, maxSmallFile)
	if err == nil && json.Unmarshal(data, v) != nil {
		return fmt.Errorf("%w: %s is invalid", ErrDamaged, r.Store.URL(name))
	}
	return err
}

// list returns the files in a directory other than data.
func (r *Repository) list(ctx context.Context, dir string) (ids []ID, err error) {
	files, err := r.Store.List(ctx, dir, false)
	for _, f := range files {
		if id, ok := ParseID(f.Name); ok {
			ids = append(ids, id)
		}
	}
	return ids, err
}

// damagedDir has the damaged files that were taken out of use. They are kept for experts.
const damagedDir = "damaged"

// setAside moves a file to damagedDir.
func (r *Repository) setAside(ctx context.Context, name string) error {
	content, err := r.Store.Open(ctx, name, 0, 0)
	if err != nil {
		return err
	}
	defer content.Close()
	if err := r.Store.Put(ctx, damagedDir+"/"+path.Base(name), func(w io.Writer) error {
		_, err := io.Copy(w, content)
		return err
	}); err != nil {
		return err
	}
	return r.Store.Remove(ctx, name)
}
