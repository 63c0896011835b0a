package security

import (
	"archive/tar"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"skiff/test/e2e/host"
	"skiff/test/image"
)

// TestSpecialFiles runs images and pods that have devices and named pipes where root expects regular files. The devices
// are harmless copies of /dev/null.
func TestSpecialFiles(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	h.Start()
	const irregular, plain = "not a regular file", `"command":["sleep","3600"]`
	const subPath = plain + `,"volumeMounts":[{"name":"own","mountPath":"/own","subPath":"special"}]`
	cases := []struct {
		name      string
		files     []image.File
		container string
		// want is part of the container's state.
		want string
	}{
		{"passwd-device", []image.File{{Name: "etc/passwd", Special: tar.TypeChar}}, plain, irregular},
		{"passwd-pipe", []image.File{{Name: "etc/passwd", Special: tar.TypeFifo}}, plain, irregular},
		{"group-link", []image.File{{Name: "special", Special: tar.TypeChar}, {Name: "etc/group", Link: "/special"}}, plain, irregular},
		{"subpath-device", []image.File{{Name: "special", Special: tar.TypeChar}}, subPath, "only directory subpath"},
		{"subpath-pipe", []image.File{{Name: "special", Special: tar.TypeFifo}}, subPath, "only directory subpath"},
		{"subpath-directory", []image.File{{Name: "special/"}}, subPath, "running"},
		{"mount-points", []image.File{
			{Name: "etc/hosts", Special: tar.TypeFifo}, {Name: "etc/hostname", Special: tar.TypeChar}, {Name: "etc/resolv.conf", Special: tar.TypeFifo},
			{Name: "message", Special: tar.TypeChar}, {Name: "var/pipe", Special: tar.TypeFifo}, {Name: "var/device", Special: tar.TypeChar},
		}, plain + `,"terminationMessagePath":"/message"`, "running"},
	}
	for _, c := range cases {
		h.Import(host.WriteVariant(t, h.Dir, image.Image{Name: "skiff.test/" + c.name + ":v1", Files: c.files, Volumes: []string{"/var"}}))
	}
	opened := watchSpecialFiles(t, filepath.Join(h.DataDir, "containerd"))
	for _, c := range cases {
		create(t, h, fmt.Sprintf(`{"apiVersion":"v1","kind":"Pod","metadata":{"name":%[1]q},"spec":{"terminationGracePeriodSeconds":0,
			"volumes":[{"name":"own","image":{"reference":"skiff.test/%[1]s:v1"}}],"containers":[{"name":"main","image":"skiff.test/%[1]s:v1",%s}]}}`, c.name, c.container))
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			eventually(t, "the container's state has "+c.want, func() error {
				if state := h.Kubectl("get", "pod", c.name, "-o", "jsonpath={.status.containerStatuses[0].state}"); !strings.Contains(state, c.want) {
					return fmt.Errorf("it is %s", state)
				}
				return nil
			})
		})
	}
	t.Run("nothing is opened", func(t *testing.T) {
		if names := opened(); len(names) > 0 {
			t.Errorf("opened: %q", names)
		}
	})
	t.Run("exec", func(t *testing.T) {
		for _, c := range []struct{ change, home string }{
			{"echo root:x:0:0::/root:/bin/sh > /etc/passwd", "/root"}, {"rm /etc/passwd; mkfifo /etc/passwd", "/"}, {"ln -sf /proc/kmsg /etc/passwd", "/"},
		} {
			h.Kubectl("exec", "subpath-directory", "--", "sh", "-c", c.change)
			if home := strings.TrimSpace(h.Kubectl("exec", "subpath-directory", "--", "sh", "-c", "echo $HOME")); home != c.home {
				t.Errorf("after %s: HOME is %q, want %q", c.change, home, c.home)
			}
		}
	})
}

// watchSpecialFiles returns a function that lists which of the devices and pipes below dir were opened.
func watchSpecialFiles(t *testing.T, dir string) func() []string {
	t.Helper()
	watchers := map[string]int{}
	fired := func(fd int) bool {
		n, _ := unix.Read(fd, make([]byte, 4096))
		return n > 0
	}
	err := filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		if err != nil || d.Type()&(os.ModeDevice|os.ModeNamedPipe) == 0 {
			return nil //nolint:nilerr // the runtime removes its temporary files
		}
		fd, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
		if err != nil {
			return err
		}
		t.Cleanup(func() { unix.Close(fd) })
		if _, err := unix.InotifyAddWatch(fd, path, unix.IN_OPEN); err != nil {
			return err
		}
		if located, err := unix.Open(path, unix.O_PATH|unix.O_CLOEXEC, 0); err != nil || unix.Close(located) != nil || fired(fd) {
			fd = -1 // before Linux 6.10, inotify does not tell O_PATH from opening
		}
		watchers[path] = fd
		return nil
	})
	if err != nil || len(watchers) == 0 {
		t.Fatalf("%d special files, %v", len(watchers), err)
	}
	return func() (names []string) {
		for path, fd := range watchers {
			if fd < 0 {
				t.Logf("this kernel cannot tell whether %s was opened", path)
			} else if fired(fd) {
				names = append(names, path)
			}
		}
		return names
	}
}
