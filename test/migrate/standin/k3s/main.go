// Command k3s stands in for k3s, which cannot be had for tests. It runs what k3s is made of, with k3s's
// files, ports, names and objects; package standin lists the differences.
//
//	k3s server|agent [FLAG...]
//	k3s kubectl|ctr ARGUMENT...
//	k3s --version
//
// Every error ends the program, and the init system starts it again.
package main

import (
	"bytes"
	"cmp"
	"fmt"
	"log"
	"maps"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// parts is the directory with the programs and images that the real executable contains or pulls.
const parts = "/usr/libexec/k3s/"

const kubeconfigFile = "/etc/rancher/k3s/k3s.yaml"

func main() {
	args := os.Args[1:]
	if name := filepath.Base(os.Args[0]); name != "k3s" {
		args = append([]string{name}, args...)
	}
	if len(args) == 0 {
		log.Fatal("usage: k3s server|agent|kubectl|ctr|--version")
	}
	switch args[0] {
	case "--version", "-v":
		fmt.Printf("k3s version %s (00000000)\ngo version %s\n", version(), runtime.Version())
	case "kubectl":
		check(os.Setenv("KUBECONFIG", cmp.Or(os.Getenv("KUBECONFIG"), kubeconfigFile)))
		check(syscall.Exec(parts+"kubectl", args, os.Environ()))
	case "ctr":
		check(syscall.Exec(parts+"ctr", slices.Concat([]string{"ctr"}, ctrFlags, args[1:]), os.Environ()))
	case "server", "agent":
		serve(args)
	default:
		log.Fatalf("the stand-in for k3s has no command %q", args[0])
	}
}

// version is in a file, so that tests can change it.
func version() string { return strings.TrimSpace(read(parts + "version")) }

func serve(args []string) {
	check(os.WriteFile("/proc/self/comm", []byte("k3s-"+args[0]), 0))
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM, syscall.SIGINT)
	n := newNode(args)
	go func() {
		n.unpack()
		if args[0] == "server" {
			n.startAgent(n.startServer())
		} else {
			n.startAgent(n.join())
		}
		if socket, err := net.Dial("unixgram", os.Getenv("NOTIFY_SOCKET")); err == nil {
			fmt.Fprint(socket, "READY=1\n")
		}
	}()
	<-stop
	// In the real k3s, the components are part of the process, and none outlives it.
	n.children.Lock()
	for _, child := range n.children.all {
		_ = child.process.Kill() // it may have exited
		<-child.ended
	}
}

// children are the processes of the components.
type children struct {
	sync.Mutex
	all []child
}

type child struct {
	process *os.Process
	ended   chan struct{}
}

// start starts a component. Those of the user's flags that are in the setting extra replace the defaults.
func (n *node) start(program string, flags map[string]string, extra string) {
	for _, flag := range n.settings[extra] {
		name, value, _ := strings.Cut(strings.TrimLeft(flag, "-"), "=")
		flags[name] = cmp.Or(value, "true")
	}
	cmd := exec.Command(parts + program)
	for _, name := range slices.Sorted(maps.Keys(flags)) {
		cmd.Args = append(cmd.Args, "--"+name+"="+flags[name])
	}
	n.launch(cmd)
}

func (n *node) launch(cmd *exec.Cmd) {
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = os.Stdout, os.Stderr, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	cmd.Env = slices.DeleteFunc(os.Environ(), func(e string) bool { return strings.HasPrefix(e, "NOTIFY_SOCKET=") })
	n.children.Lock()
	defer n.children.Unlock()
	check(cmd.Start())
	ended := make(chan struct{})
	n.children.all = append(n.children.all, child{cmd.Process, ended})
	go func() {
		err := cmd.Wait()
		close(ended)
		n.children.Lock() // blocks during a stop
		log.Fatalf("%s exited: %v", cmd.Path, err)
	}()
}

// run runs a command to its end.
func run(name string, args ...string) error {
	cmd := exec.Command(name, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s %q: %w: %s", name, args, err, out)
	}
	return nil
}

// retry calls try until it succeeds.
func retry(what string, try func() error) {
	for i := 1; ; i++ {
		err := try()
		if err == nil {
			return
		}
		if i%20 == 0 {
			log.Printf("waiting for %s: %v", what, err)
		}
		time.Sleep(250 * time.Millisecond)
	}
}

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func read(path string) string { return string(must(os.ReadFile(path))) }

// write replaces a file in a way that survives a power cut, and returns its path.
func write[T string | []byte](path string, content T, mode os.FileMode) string {
	if old, err := os.ReadFile(path); err == nil && bytes.Equal(old, []byte(content)) {
		return path
	}
	check(os.MkdirAll(filepath.Dir(path), 0o755))
	f := must(os.OpenFile(path+".tmp", os.O_CREATE|os.O_WRONLY|os.O_TRUNC|os.O_SYNC, mode))
	must(f.Write([]byte(content)))
	check(f.Close())
	check(os.Rename(f.Name(), path))
	return path
}
