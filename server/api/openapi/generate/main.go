//go:build openapigen

// Command generate writes the OpenAPI documents that package openapi serves.
// It is run by generate.sh, after openapi-gen has written the package definitions.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/klauspost/compress/zstd"
	"k8s.io/kube-openapi/pkg/handler"

	"skiff/server/api/openapi"
	"skiff/server/registry"
	"skiff/server/registry/builtin"
)

func main() {
	dir := flag.String("dir", "docs", "directory of the documents")
	module := flag.String("gomod", "../../../go.mod", "the module's go.mod")
	flag.Parse()
	if err := run(*dir, *module); err != nil {
		log.Fatal(err)
	}
}

func run(dir, module string) error {
	stable, beta := builtin.Complete(), builtin.Beta()
	files, index := map[string][]byte{}, openapi.Index{Documents: map[string]openapi.Document{}}
	var err error
	if index.Paths, err = addDocuments(files, stable, "v2.json"); err != nil {
		return err
	}
	if files["v2.pb"], err = handler.ToProtoBinary(files["v2.json"]); err != nil {
		return fmt.Errorf("encode OpenAPI v2 as protobuf: %w", err)
	}
	for path, table := range byPath(beta) {
		if _, err := addDocuments(files, table, openapi.V2Name(path)); err != nil {
			return err
		}
	}
	index.BetaPaths = slices.Sorted(maps.Keys(byPath(beta)))
	if index.Inputs, err = openapi.Inputs(module, builtin.List(append(stable, beta...))); err != nil {
		return err
	}
	return write(dir, files, index)
}

// addDocuments adds the v2 document of the resources and their v3 documents, whose paths it returns.
func addDocuments(files map[string][]byte, table []*registry.Resource, v2Name string) ([]string, error) {
	g, err := newGenerator(table)
	if err != nil {
		return nil, err
	}
	docs, err := g.v3()
	if err != nil {
		return nil, err
	}
	for path, doc := range docs {
		if files[openapi.V3Name(path)], err = json.Marshal(doc); err != nil {
			return nil, fmt.Errorf("encode OpenAPI v3 of %s: %w", path, err)
		}
	}
	swagger, err := g.v2()
	if err != nil {
		return nil, err
	}
	if files[v2Name], err = json.Marshal(swagger); err != nil {
		return nil, fmt.Errorf("encode OpenAPI v2: %w", err)
	}
	return slices.Sorted(maps.Keys(docs)), nil
}

// write replaces the contents of dir with the compressed files and their index.
func write(dir string, files map[string][]byte, index openapi.Index) error {
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	total := 0
	for name, b := range files {
		options := []zstd.EOption{zstd.WithEncoderLevel(zstd.SpeedBestCompression), zstd.WithWindowSize(8 << 20), zstd.WithEncoderConcurrency(1)}
		if base := openapi.Base(name); base != "" {
			options = append(options, zstd.WithEncoderDictRaw(openapi.DictionaryID, files[base]))
		}
		encoder, err := zstd.NewWriter(nil, options...)
		if err != nil {
			return err
		}
		c := encoder.EncodeAll(b, nil)
		total += len(c)
		if err := os.WriteFile(filepath.Join(dir, name+".zst"), c, 0o644); err != nil {
			return err
		}
		index.Documents[name] = openapi.Describe(b)
	}
	b, err := json.MarshalIndent(index, "", " ")
	if err != nil {
		return err
	}
	log.Printf("%d documents, %d bytes compressed", len(files), total)
	return os.WriteFile(filepath.Join(dir, "index.json"), append(b, '\n'), 0o644)
}
