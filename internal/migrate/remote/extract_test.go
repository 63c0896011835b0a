package remote

import (
	"archive/tar"
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func roomFor(bytes int64) func() (int64, error) {
	return func() (room int64, err error) {
		room, bytes = bytes, max(0, bytes-stride)
		return room, nil
	}
}

func TestExtractHostile(t *testing.T) {
	outside := t.TempDir()
	victim := filepath.Join(outside, "victim")
	if err := os.WriteFile(victim, []byte("mine"), 0o600); err != nil {
		t.Fatal(err)
	}
	entry := func(kind byte, name, link string) tar.Header {
		return tar.Header{Typeflag: kind, Name: name, Linkname: link, Mode: 0o777, Uid: os.Getuid(), Gid: os.Getgid()}
	}
	large := entry(tar.TypeReg, "large", "")
	large.Size = 1 << 20
	var deep, many []tar.Header
	for i := range maxDepth + 2 {
		deep, many = append(deep, entry(tar.TypeDir, strings.Repeat("d/", i+1), "")), append(many, entry(tar.TypeReg, strings.Repeat("f", i+1), ""))
	}
	for name, test := range map[string]struct {
		entries []tar.Header
		room    int64
		want    string
	}{
		"parent":                   {[]tar.Header{entry(tar.TypeReg, "../victim", "")}, stride, "not in a directory"},
		"the parent itself":        {[]tar.Header{entry(tar.TypeDir, "..", "")}, stride, "not in a directory"},
		"absolute":                 {[]tar.Header{entry(tar.TypeReg, victim, "")}, stride, "not in a directory"},
		"through a link":           {[]tar.Header{entry(tar.TypeSymlink, "out", outside), entry(tar.TypeReg, "out/new", "")}, stride, "not in a directory"},
		"over a link":              {[]tar.Header{entry(tar.TypeSymlink, "out", victim), entry(tar.TypeReg, "out", "")}, stride, "exists"},
		"directory over a link":    {[]tar.Header{entry(tar.TypeSymlink, "out", outside), entry(tar.TypeDir, "out", "")}, stride, "exists"},
		"pipe over a link":         {[]tar.Header{entry(tar.TypeSymlink, "out", victim), entry(tar.TypeFifo, "out", "")}, stride, "exists"},
		"hard link":                {[]tar.Header{entry(tar.TypeLink, "in", victim)}, stride, "escapes"},
		"hard link through a link": {[]tar.Header{entry(tar.TypeSymlink, "out", outside), entry(tar.TypeLink, "in", "out/victim")}, stride, "escapes"},
		"root as a link":           {[]tar.Header{entry(tar.TypeSymlink, ".", outside)}, stride, "exists"},
		"device":                   {[]tar.Header{entry(tar.TypeBlock, "sda", ""), entry(tar.TypeLink, "disk", "sda")}, stride, ""},
		"large":                    {[]tar.Header{large}, 1 << 19, "nearly full"},
		"many":                     {many, 100 * block, "nearly full"},
		"deep":                     {deep, stride, "too long"},
	} {
		t.Run(name, func(t *testing.T) {
			var archive bytes.Buffer
			w := tar.NewWriter(&archive)
			for _, h := range test.entries {
				if err := w.WriteHeader(&h); err != nil {
					t.Fatal(err)
				}
				_, _ = w.Write(bytes.Repeat([]byte("x"), int(h.Size)))
			}
			dir := t.TempDir()
			_, err := extract(t.Context(), &archive, dir, roomFor(test.room))
			if made, _ := os.ReadDir(dir); test.want == "" && (err != nil || len(made) > 0) || test.want != "" && (err == nil || !strings.Contains(err.Error(), test.want)) {
				t.Errorf("got %v and %d files, want %q", err, len(made), test.want)
			}
			info, _ := os.Stat(victim)
			if all, _ := os.ReadDir(outside); len(all) != 1 || info.Size() != 4 || info.Mode() != 0o600 {
				t.Errorf("outside are %v, %v", all, info)
			}
		})
	}
}

// TestScripts copies with the programs of this machine, and with BusyBox's.
func TestScripts(t *testing.T) {
	for name, prelude := range map[string]string{"GNU": "", "BusyBox": `tar() { busybox tar "$@"; }; find() { busybox find . -type f -exec busybox sha256sum {} +; }; `} {
		t.Run(name, func(t *testing.T) {
			if _, err := exec.LookPath("busybox"); err != nil && name == "BusyBox" {
				t.Skip(err)
			}
			source, dir := t.TempDir(), t.TempDir()
			run := func(script string) *bytes.Reader {
				out, err := exec.Command("sh", "-c", prelude+strings.ReplaceAll(script, "/volume", source)).Output()
				if err != nil {
					t.Fatalf("%s: %v", script, err)
				}
				return bytes.NewReader(out)
			}
			run(`cd /volume; mkdir -p a/b; echo 1 >a/b/c; ln a/b/c hard; ln -s a soft; echo 2 >'new
line\'; echo 3 >-dash; truncate -s 9M a/sparse; echo 4 >>a/sparse; : >empty`)
			got, err := extract(t.Context(), run(tarScript), dir, roomFor(stride))
			if err != nil || got.files != 6 || got.bytes > 2*block {
				t.Fatalf("got %+v, %v", got, err)
			}
			if err := verify(run(sumScript), dir, got.files); err != nil {
				t.Fatal(err)
			}
			for change, want := range map[string]string{"echo 5 >empty": "differs", "rm empty": "has 5 files", "mv empty other": "lacks"} {
				run("cd /volume; " + change)
				if err := verify(run(sumScript), dir, got.files); err == nil || !strings.Contains(err.Error(), want) {
					t.Errorf("after %s: got %v, want %q", change, err, want)
				}
				run("cd /volume; rm -f other; : >empty")
			}
		})
	}
}
