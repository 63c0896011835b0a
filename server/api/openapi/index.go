package openapi

import (
	"crypto/sha512"
	"encoding/hex"
	"fmt"
	"os"
	"regexp"
	"strings"
)

// Index lists the embedded documents.
type Index struct {
	// Inputs is the result of the function Inputs when the documents were generated.
	Inputs string `json:"inputs"`
	// Paths are the paths of the v3 documents, such as "apis/apps/v1".
	Paths []string `json:"paths"`
	// BetaPaths are those of the versions that are off by default. Each also has a v2 document, which
	// is added to the one of the stable versions.
	BetaPaths []string `json:"betaPaths"`
	// Documents describes each document by file name without ".zst".
	Documents map[string]Document `json:"documents"`
}

// V2Name returns the name of the v2 document for one of the BetaPaths.
func V2Name(path string) string { return "v2_" + strings.ReplaceAll(path, "/", "_") + ".json" }

// V3Name returns the name of the v3 document for a path.
func V3Name(path string) string { return "v3_" + strings.ReplaceAll(path, "/", "_") + ".json" }

// DictionaryID is the ID of the Base in a compressed document.
const DictionaryID = 1

// Base returns the name of the document that serves as the dictionary for the compression of another
// one, or "". Beta versions differ little from the stable ones, so their documents take a few KiB each.
func Base(name string) string {
	group, _, beta := strings.Cut(name, "_v1beta")
	switch {
	case !beta || name == V3Name("apis/metrics.k8s.io/v1beta1"):
		return ""
	case strings.HasPrefix(name, "v2_"):
		return "v2.json"
	}
	return group + "_v1.json"
}

// Document describes one document before compression.
type Document struct {
	Size int `json:"size"`
	// Hash is the SHA-512 in upper-case hexadecimal digits, the same format as upstream's.
	Hash string `json:"hash"`
}

// Describe returns the description of a document.
func Describe(b []byte) Document {
	sum := sha512.Sum512(b)
	return Document{Size: len(b), Hash: strings.ToUpper(hex.EncodeToString(sum[:]))}
}

var apiModule = regexp.MustCompile(`(?m)^\s*(?:require )?(k8s\.io/(?:api|apimachinery|apiextensions-apiserver|kube-aggregator|kube-openapi) v\S+)`)

// Inputs returns a hash of everything that the documents depend on: the versions of the modules
// with the API types in a go.mod file, and the output of builtin.List.
func Inputs(gomod, table string) (string, error) {
	b, err := os.ReadFile(gomod)
	if err != nil {
		return "", fmt.Errorf("read module versions: %w", err)
	}
	h := sha512.New()
	for _, m := range apiModule.FindAllStringSubmatch(string(b), -1) {
		fmt.Fprintln(h, m[1])
	}
	fmt.Fprint(h, table)
	return hex.EncodeToString(h.Sum(nil)[:16]), nil
}
