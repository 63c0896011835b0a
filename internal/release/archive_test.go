package release_test

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"strings"
	"testing"

	"skiff/internal/release"
	"skiff/internal/release/releasetest"
	"skiff/internal/version"
)

func useKey(t *testing.T, key string) {
	was := version.ReleaseKey
	version.ReleaseKey = key
	t.Cleanup(func() { version.ReleaseKey = was })
}

var (
	want       = release.Archive{Version: "v0.3.0", Arch: "arm"}
	executable = bytes.Repeat([]byte("an executable "), 100)
)

func TestReadArchive(t *testing.T) {
	useKey(t, releasetest.PublicKey())
	whole := releasetest.Archive(t, want, executable)
	var got bytes.Buffer
	if a, err := release.ReadArchive(bytes.NewReader(whole), &got); err != nil || a != want || !bytes.Equal(got.Bytes(), executable) {
		t.Fatalf("%v, %d bytes, %v", a, got.Len(), err)
	}
	for n := range len(whole) {
		if _, err := release.ReadArchive(bytes.NewReader(whole[:n]), io.Discard); err == nil || !strings.Contains(err.Error(), "incomplete; copy or download") {
			t.Fatalf("the first %d of %d bytes: %v", n, len(whole), err)
		}
	}
	useKey(t, strings.Repeat("-", len(releasetest.PublicKey())))
	if _, err := release.ReadArchive(bytes.NewReader(whole), io.Discard); !errors.Is(err, release.ErrNoKey) {
		t.Errorf("without a key: %v", err)
	}
}

func TestForgedArchives(t *testing.T) {
	useKey(t, releasetest.PublicKey())
	type files = []releasetest.File
	old := releasetest.Files(release.Archive{Version: "v0.2.0", Arch: "arm"}, []byte("an old executable"))
	good, evil := releasetest.Files(want, executable), releasetest.File{Name: "skiff-arm", Data: []byte("evil")}
	relabeled := releasetest.File{Name: release.SignatureFile, Data: bytes.Replace(old[2].Data, []byte("v0.2.0"), []byte("v0.3.0"), 1)}
	for name, tt := range map[string]struct {
		files files
		err   string
	}{
		"another executable":     {files{evil, good[1], good[2]}, "checksum differs"},
		"one before the genuine": {append(files{evil}, good...), "checksum differs"},
		"no executable":          {good[1:], "skiff-arm is missing"},
		"other checksums":        {files{old[0], old[1], good[2]}, "signature of SHA256SUMS is wrong"},
		"no signature":           {good[:2], "not the archive of a release"},
		"an older release":       {old, "has v0.2.0 for arm, not v0.3.0 for arm"},
		"with a newer label":     {files{old[0], old[1], relabeled}, "signature of SHA256SUMS is wrong"},
		"another architecture":   {releasetest.Files(release.Archive{Version: "v0.3.0", Arch: "arm64"}, executable), "has v0.3.0 for arm64"},
		"a path as the version":  {releasetest.Files(release.Archive{Version: "../../etc", Arch: "arm"}, executable), "not a version"},
	} {
		if err := want.Read(bytes.NewReader(releasetest.Pack(t, gzip.BestSpeed, tt.files)), io.Discard); err == nil || !strings.Contains(err.Error(), tt.err) {
			t.Errorf("%s: %v, want %q", name, err, tt.err)
		}
	}
	if err := want.Read(strings.NewReader("<html>Please sign in</html>"), io.Discard); err == nil || !strings.Contains(err.Error(), "not the archive of a release") {
		t.Errorf("a web page: %v", err)
	}
}

func TestCheckStep(t *testing.T) {
	for _, tt := range []struct{ from, to, err string }{
		{"v0.3.0", "v0.3.0", ""},
		{"v0.3.0", "v0.3.10", ""},
		{"v0.9.4", "v0.10.2", ""},
		{"v0.9.4", "v1.0.1", ""},
		{"v0.3.0-rc.1", "v0.3.0", ""},
		{"v1.37.2+skiff1", "v1.38.0+skiff1", ""},
		{"v0.3.0", "v0.3.0-rc.1", "is older than"},
		{"v0.3.10", "v0.3.9", "is older than"},
		{"v0.3.1", "v0.5.0", "to v0.4 first"},
		{"v0.3.1", "v1.1.0", "too far ahead"},
		{"v0.3.1", "v2.0.0", "too far ahead"},
		{"v0.3.1", "latest", "not a version"},
		{"", "v0.3.1", "not a version"},
	} {
		if err := release.CheckStep(tt.from, tt.to); (err == nil) != (tt.err == "") || err != nil && !strings.Contains(err.Error(), tt.err) {
			t.Errorf("%s to %s: %v, want %q", tt.from, tt.to, err, tt.err)
		}
	}
}
