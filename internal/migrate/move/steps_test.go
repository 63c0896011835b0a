package move

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
)

var errFault = errors.New("fault")

// survives runs a function, and reports whether the power stayed on.
func survives(run func()) (ok bool) {
	defer func() {
		if cut := recover(); cut != nil && cut != any(errFault) {
			panic(cut)
		}
	}()
	run()
	return true
}

// TestFaults fails, or cuts the power, at each point of a move and of its undo.
func TestFaults(t *testing.T) {
	t.Run("first box", func(t *testing.T) { testFaults(t, nil) })
	t.Run("further box", func(t *testing.T) { testFaults(t, &Line{}) })
}

func testFaults(t *testing.T, line *Line) {
	var points []string
	b := newFakeBox(t)
	b.line = line
	b.at = func(point string) error { points = append(points, point); return nil }
	b.must(b.move())
	inMove, commit := len(points), slices.Index(points, "line start skiff")
	b.must(b.migration().Undo(t.Context()))

	for i, point := range points {
		for _, fault := range []string{"cut", "error"} {
			if fault == "error" && strings.Contains(point, "line ") {
				continue
			}
			t.Run(fault+" "+point, func(t *testing.T) {
				t.Parallel()
				b := newFakeBox(t)
				b.line = line
				before, passed := b.files(), 0
				b.at = func(string) error {
					if passed++; passed != i+1 {
						return nil
					} else if fault == "cut" {
						panic(errFault)
					}
					return errFault
				}
				var err error
				if !survives(func() {
					if err = b.move(); err == nil {
						err = b.migration().Undo(t.Context())
					}
				}) {
					if err = b.boot(); err != nil && !errors.Is(err, ErrUndone) {
						t.Fatal(err)
					}
				} else if !errors.Is(err, errFault) || errors.Is(err, ErrUndone) != (i < inMove) {
					t.Fatalf("the error is %v", err)
				} else if i >= inMove {
					b.must(b.migration().Undo(t.Context()))
				}
				if fault == "cut" && i >= commit && i < inMove {
					if b.String() != withSkiff || b.j.Phase != Moved {
						t.Fatalf("a committed move ends with %s, in phase %s", b, b.j.Phase)
					}
					b.must(b.migration().Undo(t.Context()))
				}
				if b.String() != withK3s {
					t.Fatal(b)
				}
				b.wantFiles(before)
				if b.must(b.move()); b.String() != withSkiff {
					t.Fatalf("a new attempt ends with %s", b)
				}
			})
		}
	}
}

func TestInterrupt(t *testing.T) {
	b := newFakeBox(t)
	b.must(b.move())
	b.j.Phase = Verifying
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := b.migration().Resume(ctx); !errors.Is(err, ErrUndone) || b.String() != withK3s {
		t.Errorf("%v; %s", err, b)
	}
}

// TestUndoKeepsData changes the volumes of a box that has moved.
func TestUndoKeepsData(t *testing.T) {
	rename := func(b *fakeBox, from, dir string) {
		b.must(makeDir(b.path(dir), 0o700))
		b.must(os.Rename(b.path(from), b.path(dir)+from[strings.LastIndex(from, "/"):]))
	}
	for name, c := range map[string]struct {
		change func(b *fakeBox, want map[string]string)
		says   string
	}{
		"written": {change: func(b *fakeBox, want map[string]string) {
			b.write(shopMoved+"/orders", "more")
			want[shopAtK3s+"/orders"] = "more"
		}},
		"cut before the link": {change: func(b *fakeBox, _ map[string]string) { b.must(os.Remove(b.path(shopAtK3s))) }},
		"deleted": {says: "PVC shop/data comes back from the trash", change: func(b *fakeBox, _ map[string]string) {
			rename(b, shopMoved, "var/lib/skiff/volumes/.trash")
		}},
		"deleted where it has stayed": {says: "PVC blog/data comes back from the trash", change: func(b *fakeBox, _ map[string]string) {
			rename(b, blogStays, "mnt/ssd/.trash")
		}},
		"purged": {says: "PVC shop/data was purged", change: func(b *fakeBox, want map[string]string) {
			b.must(os.RemoveAll(b.path(shopMoved)))
			delete(want, shopAtK3s+"/orders")
		}},
		"created": {says: "its files stay in var/lib/skiff/volumes/new_data_pvc-3", change: func(b *fakeBox, want map[string]string) {
			b.write("var/lib/skiff/volumes/new_data_pvc-3/file", "new")
			want["var/lib/skiff/volumes/new_data_pvc-3/file"] = "new"
		}},
		"edited manifest": {says: "app.yaml stays", change: func(b *fakeBox, want map[string]string) {
			b.write("var/lib/skiff/manifests/app.yaml", "edited")
			want["var/lib/skiff/manifests/app.yaml"] = "edited"
		}},
		"empty directory in the way": {change: func(b *fakeBox, _ map[string]string) { b.must(os.Mkdir(b.path("var/log/pods"), 0o755)) }},
	} {
		t.Run(name, func(t *testing.T) {
			b := newFakeBox(t)
			want := b.files()
			b.must(b.move())
			c.change(b, want)
			b.must(b.migration().Undo(t.Context()))
			b.wantFiles(want)
			if notes := strings.Join(b.notes, "\n"); !strings.Contains(notes, c.says) || c.says == "" && notes != "" {
				t.Errorf("it says %q, want %q", notes, c.says)
			}
		})
	}
}

// TestUndoWaitsForData checks that k3s does not start without a volume, or with one of two copies.
func TestUndoWaitsForData(t *testing.T) {
	for says, c := range map[string]struct{ harm, mend func(*fakeBox) error }{
		"mount its disk": {
			func(b *fakeBox) error { return os.Rename(b.path("var/lib/skiff/volumes"), b.path("unplugged")) },
			func(b *fakeBox) error { return os.Rename(b.path("unplugged"), b.path("var/lib/skiff/volumes")) },
		},
		"have files": {
			func(b *fakeBox) error {
				defer b.write(shopAtK3s+"/other", "")
				return os.Remove(b.path(shopAtK3s))
			},
			func(b *fakeBox) error { return os.Remove(b.path(shopAtK3s + "/other")) },
		},
	} {
		b := newFakeBox(t)
		want := b.files()
		b.must(errors.Join(b.move(), c.harm(b)))
		if err := b.migration().Undo(t.Context()); err == nil || !strings.Contains(err.Error(), says) || b.k3sRuns {
			t.Fatalf("want %q: %v; %s", says, err, b)
		}
		b.must(errors.Join(c.mend(b), b.migration().Undo(t.Context())))
		b.wantFiles(want)
	}
}

func TestFinish(t *testing.T) {
	b := newFakeBox(t)
	b.must(b.move())
	if text := b.files()["bin/k3s-uninstall.sh"]; !strings.HasPrefix(text, "#!/bin/sh\n"+refusal) {
		t.Errorf("the script does not refuse: %q", text)
	}
	want := b.files()
	for _, name := range []string{
		"bin/k3s", "bin/ctr", "bin/k3s-uninstall.sh", "bin/k3s-killall.sh", "etc/k3s.service", shopAtK3s, k3sDir + "/agent/containerd/layer",
		"var/lib/kubelet.k3s/pods/uid/emptydir", "var/log/pods.k3s/log",
	} {
		if want[name] == "" {
			t.Errorf("%s is gone too early", name)
		}
		delete(want, name)
	}
	want[guardFile], want["bin/kubectl"] = lastGuard, "#!/bin/sh\nexec '/bin/skiff' kubectl \"$@\"\n"
	b.j.HostPaths = []string{b.path(k3sDir + "/data/cni")}
	for range 2 {
		b.must(b.j.Finish("/bin/skiff"))
		b.wantFiles(want)
	}
	if Exists(b.path("migration")) {
		t.Error("the journal stays")
	}
}

// TestFinishSparesOthers has files of the user in "data", as with the data directory /mnt.
func TestFinishSparesOthers(t *testing.T) {
	b, program := newFakeBox(t), k3sDir+"/data/"+strings.Repeat("a", 64)+"/bin/k3s"
	b.write(program, "k3s")
	b.write(k3sDir+"/data/photos/cat", "cat")
	b.must(b.move())
	b.must(b.j.Finish("/bin/skiff"))
	if files := b.files(); files[program] != "" || files[k3sDir+"/data/photos/cat"] == "" {
		t.Errorf("left: %q", files)
	}
}

func TestLock(t *testing.T) {
	dir := t.TempDir()
	lock, err := Lock(dir)
	if _, second := Lock(dir); err != nil || !errors.Is(second, ErrBusy) || !Busy(dir) {
		t.Fatalf("first %v, second %v, busy %t", err, second, Busy(dir))
	}
	if lock.Close(); Busy(dir) {
		t.Error("it stays locked")
	}
}
