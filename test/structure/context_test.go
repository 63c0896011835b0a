package structure_test

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// discoveryCall matches the methods of client-go's discovery client that take no context.
var discoveryCall = regexp.MustCompile(`\.Server(Groups|GroupsAndResources|Preferred(Namespaced)?Resources|ResourcesForGroupVersion)\(`)

// TestDiscoveryHasContext checks that requests end with their caller. Without a quorum, discovery waits for
// seconds in each request, and a server that waited for that would not stop in time.
func TestDiscoveryHasContext(t *testing.T) {
	for _, p := range packages(t) {
		if isHelper(p.ImportPath) {
			continue
		}
		for _, name := range p.GoFiles {
			path := filepath.Join(p.name(), name)
			source, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			if call := discoveryCall.Find(source); call != nil {
				t.Errorf("%s calls %s): use the method that ends in WithContext", path, call)
			}
		}
	}
}
