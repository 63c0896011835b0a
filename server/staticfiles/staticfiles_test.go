package staticfiles

import (
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"
)

func TestCluster(t *testing.T) {
	root := t.TempDir()
	files := fstest.MapFS{}
	for _, name := range []string{"token", "own/charts/both", "other/charts/both", "other/charts/far"} {
		files[name] = &fstest.MapFile{Data: []byte(name)}
	}
	if err := os.CopyFS(root, files); err != nil {
		t.Fatal(err)
	}
	other := httptest.NewTLSServer(Dir(filepath.Join(root, "other")))
	defer other.Close()
	c := Cluster{
		Own:    Dir(filepath.Join(root, "own")),
		Others: func() []string { return []string{"127.0.0.1:1", other.Listener.Addr().String()} },
		TLS:    func() *tls.Config { return other.Client().Transport.(*http.Transport).TLSClientConfig },
	}
	for name, want := range map[string]string{
		"charts/both": "own/charts/both", "charts/far": "other/charts/far",
		"charts/none": "", "charts": "", "": "", "../token": "", "charts/%2e%2e/%2e%2e/token": "", root + "/token": "",
	} {
		w := httptest.NewRecorder()
		c.ServeHTTP(w, httptest.NewRequest(http.MethodGet, Path+name, nil))
		if want == "" && w.Code != http.StatusNotFound || want != "" && w.Body.String() != want {
			t.Errorf("%q: %d %q, want %q", name, w.Code, w.Body, want)
		}
	}
}
