package openapi

import (
	"context"
	"embed"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/klauspost/compress/zstd"

	"skiff/server/api"
)

//go:embed docs
var files embed.FS

// maxDocument is the size limit of a decompressed document.
const maxDocument = 32 << 20

// Docs are the embedded documents. It implements api.OpenAPI and is safe for concurrent use. Only a
// Publisher adds beta versions to the v2 document.
type Docs struct {
	index Index
	// beta are the paths of the beta versions that are served.
	beta []string
}

// New returns the embedded documents. It reads only their index. beta are the beta resources that are
// served, as GROUP/VERSION/RESOURCE.
func New(beta ...string) (*Docs, error) {
	b, err := files.ReadFile("docs/index.json")
	if err != nil {
		return nil, fmt.Errorf("read index of OpenAPI documents: %w", err)
	}
	d := &Docs{}
	if err := json.Unmarshal(b, &d.index); err != nil {
		return nil, fmt.Errorf("decode index of OpenAPI documents: %w", err)
	}
	for _, path := range d.index.BetaPaths {
		if slices.ContainsFunc(beta, func(resource string) bool { return strings.HasPrefix("apis/"+resource, path+"/") }) {
			d.beta = append(d.beta, path)
		}
	}
	d.index.Paths = append(d.index.Paths, d.beta...)
	return d, nil
}

// V2 implements api.OpenAPI.
func (d *Docs) V2(context.Context) (api.Document, error) {
	return api.Document{Hash: d.index.Documents["v2.json"].Hash, JSON: packed("v2.json"), Protobuf: packed("v2.pb")}, nil
}

// V3 implements api.OpenAPI. The v3 documents are not available as protobuf, because no client
// requests it.
func (d *Docs) V3(_ context.Context, path string) (api.Document, bool, error) {
	if !slices.Contains(d.index.Paths, path) {
		return api.Document{}, false, nil
	}
	name := V3Name(path)
	return api.Document{Hash: d.index.Documents[name].Hash, JSON: packed(name)}, true, nil
}

// V3Paths implements api.OpenAPI.
func (d *Docs) V3Paths(context.Context) (map[string]string, error) {
	hashes := make(map[string]string, len(d.index.Paths))
	for _, p := range d.index.Paths {
		hashes[p] = d.index.Documents[V3Name(p)].Hash
	}
	return hashes, nil
}

// packed returns a function that reads a document and compresses it with gzip.
func packed(name string) func() ([]byte, error) {
	return func() ([]byte, error) {
		b, err := Read(name)
		if err != nil {
			return nil, err
		}
		return compressBytes(b), nil
	}
}

// Read returns an embedded document by its name in the index.
func Read(name string) ([]byte, error) {
	b, err := files.ReadFile("docs/" + name + ".zst")
	if err != nil {
		return nil, fmt.Errorf("read OpenAPI document %s: %w", name, err)
	}
	options := []zstd.DOption{zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxDocument)}
	if base := Base(name); base != "" {
		dictionary, err := Read(base)
		if err != nil {
			return nil, err
		}
		options = append(options, zstd.WithDecoderDictRaw(DictionaryID, dictionary))
	}
	decoder, err := zstd.NewReader(nil, options...)
	if err != nil {
		return nil, fmt.Errorf("decompress OpenAPI document %s: %w", name, err)
	}
	defer decoder.Close()
	if b, err = decoder.DecodeAll(b, nil); err != nil {
		return nil, fmt.Errorf("decompress OpenAPI document %s: %w", name, err)
	}
	return b, nil
}
