package manifests

import (
	"os"
	"regexp"
	"testing"
	"testing/synctest"

	"github.com/rogpeppe/go-internal/txtar"
)

var yamlBlock = regexp.MustCompile("(?s)```yaml\n(.*?)```")

// TestDocumentedExample follows docs/guides/manifests.md. It applies and removes the page's first manifest.
func TestDocumentedExample(t *testing.T) {
	page, err := os.ReadFile("../../docs/guides/manifests.md")
	if err != nil {
		t.Fatal(err)
	}
	ar := txtar.Parse([]byte(`start
put hello.yaml
sleep 1s
expect made configmaps namespace name .metadata.annotations.skiff/manifest
remove hello.yaml
unstore hello.yaml
sleep 1s
expect none configmaps name
list left
-- made --
hello | greeting | hello.yaml
-- none --
-- left --
left: Namespace hello of hello.yaml: everything in it would be deleted
`))
	ar.Files = append(ar.Files, txtar.File{Name: "hello.yaml", Data: yamlBlock.FindSubmatch(page)[1]})
	synctest.Test(t, func(t *testing.T) { runScript(t, ar, "") })
}
