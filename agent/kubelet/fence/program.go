package fence

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/types"

	"skiff/internal/files/atomicfile"
	"skiff/internal/protocol/permit"
)

func (m *Manager) file(v *volume, pod types.UID) string {
	return filepath.Join(m.cfg.Dir, v.name+"_"+string(pod))
}

// publish gives the volume's permit to the program. The caller holds m.mu.
func (m *Manager) publish(v *volume) error {
	if len(v.pods) == 0 {
		return nil
	}
	err := os.MkdirAll(m.cfg.Dir, 0o700)
	for pod, cgroup := range v.pods {
		err = errors.Join(err, atomicfile.WriteJSON(m.file(v, pod), permit.Permit{Cgroup: cgroup, Until: v.until, Path: v.path}))
	}
	return errors.Join(err, m.startProgram())
}

// disarm lets the pods of a volume run without permits. The caller holds m.mu.
func (m *Manager) disarm(v *volume) error {
	files, err := filepath.Glob(m.file(v, "*"))
	for _, file := range files {
		err = errors.Join(err, atomicfile.WriteJSON(file, permit.Permit{}))
	}
	if err == nil {
		delete(m.volumes, v.name)
		m.unmarking.Go(func() { m.unmark(v.name, v.path) })
	}
	return err
}

func (m *Manager) unmark(name, path string) {
	m.marking.Lock()
	defer m.marking.Unlock()
	m.mu.Lock()
	again := m.volumes[name] != nil
	m.mu.Unlock()
	if !again {
		_ = m.cfg.Mark(path, false) // otherwise, the next pod asks again
	}
}

// adopt takes over the permits of the node's last process. Their pods may not be set up again soon, or at all.
func (m *Manager) adopt() {
	files, _ := os.ReadDir(m.cfg.Dir) // there have been none
	for _, f := range files {
		var p permit.Permit
		path := filepath.Join(m.cfg.Dir, f.Name())
		if name, pod, _ := strings.Cut(f.Name(), "_"); f.Name()[0] != '.' && atomicfile.ReadJSON(path, &p) == nil && p.Cgroup.Exists() {
			v, _ := m.track(name, p.Path) // it only fails for pods
			v.pods[types.UID(pod)], v.until = p.Cgroup, max(v.until, p.Until)
		}
	}
}

// startProgram starts volume-fence, unless it runs.
func (m *Manager) startProgram() error {
	dir, err := os.Open(m.cfg.Dir)
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := unix.Flock(int(dir.Fd()), unix.LOCK_EX|unix.LOCK_NB); errors.Is(err, unix.EWOULDBLOCK) {
		return nil
	}
	program, err := m.cfg.Program()
	if err != nil {
		return err
	}
	// Its command line lacks the path, so that `pkill -f skiff` spares it.
	cmd := &exec.Cmd{
		Path: program, Args: []string{filepath.Base(program)}, Env: []string{"GOMAXPROCS=1"}, Dir: m.cfg.Dir,
		ExtraFiles: []*os.File{dir}, SysProcAttr: &syscall.SysProcAttr{Setsid: true},
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	go func() { _ = cmd.Wait() }() // it outlives this process, if pods do
	return nil
}
