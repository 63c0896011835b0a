package halt

import (
	"io"
	"io/fs"
	"os"
	"syscall"
)

// drain discards what the containerd of a k3s logs, until that or this process ends. k3s reads it from a pipe, which would be
// full after a few dozen containers while k3s is paused, and containerd would hang.
func drain(pid int) {
	for _, p := range family(func(p proc) bool { return p.pid == pid }) {
		for _, path := range []string{p.dir() + "/fd/1", p.dir() + "/fd/2"} {
			if info, err := os.Stat(path); p.name != containerd || err != nil || info.Mode()&fs.ModeNamedPipe == 0 {
				continue
			}
			if pipe, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0); err == nil {
				go func() {
					defer pipe.Close()
					_, _ = io.Copy(io.Discard, pipe)
				}()
			}
		}
	}
}
