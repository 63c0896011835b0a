package security

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"skiff/runtime/instance"
	"skiff/test/e2e/host"
)

// frontDoor is a server with an Ingress, and another host that is both its backend and its client.
type frontDoor struct {
	*small
	web *host.Host
	// more lets downloads continue with a line.
	more chan string
}

// TestIngressProcess checks what an attacker gets who takes over the ingress proxy, and that its process lives exactly as
// long as it should.
func TestIngressProcess(t *testing.T) {
	t.Parallel()
	d := &frontDoor{small: startSmall(t), more: make(chan string)}
	d.web = host.New(t, host.Config{Network: d.network, NodeName: "web"})
	d.serveBackend()
	d.wantProcesses("without a route", 0)
	d.addRoute()
	first := d.wantProcesses("with a route", 1)[0]
	d.wantConfined(first)

	streams := d.openStreams()
	for _, end := range []func(){d.Kill, d.Stop} {
		end()
		streams.check("while Skiff is down")
		d.must(d.get())
		d.Start()
		d.awaitMetric("skiff_ingress_proxy_up 1")
		streams.check("after a restart")
		if now := d.wantProcesses("after a restart", 1)[0]; now != first {
			t.Fatalf("the process %d has replaced %d", now, first)
		}
	}
	d.awaitMetric(`skiff_ingress_requests_total{code="2xx",kind="Ingress",name="web",namespace="default"}`)

	d.upgrade()
	d.wantProcesses("while the old version has connections", 2)
	streams.check("after an upgrade")
	streams.close()
	second := d.wantProcesses("after the old version's connections", 1)[0]
	if second == first {
		t.Fatal("the old version still serves")
	}
	d.wantConfined(second)

	d.exhaustMemory(second)
	d.awaitMetric(`skiff_ingress_proxy_failures_total{reason="memory"} 1`)
	eventually(t, "it serves again", d.get)
	eventually(t, "an event", func() error { return d.shows("killed for lack of memory", "get", "events", "-A") })

	d.Kubectl("delete", "ingress", "web")
	d.wantNothing("after the last route")
	d.addRoute()
	d.Skiff("killall")
	d.must(d.Wait())
	d.wantNothing("after killall")
	for _, flags := range [][]string{{"--disable-agent"}, {"--disable", "ingress"}} {
		d.Start()
		eventually(t, "it serves", d.get)
		d.Stop()
		d.Start(flags...)
		d.wantNothing(fmt.Sprint("with ", flags))
		d.Stop()
	}
	d.Start()
	eventually(t, "it serves, until the host's uninstall", d.get)
}

func (d *frontDoor) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

func (d *frontDoor) serveBackend() {
	var listener net.Listener
	d.must(d.web.Inside(func() (err error) { listener, err = net.Listen("tcp4", ":8000"); return err }))
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		control := http.NewResponseController(w)
		if r.URL.Path == "/socket" {
			if conn, buffered, err := control.Hijack(); err == nil {
				defer conn.Close()
				fmt.Fprint(conn, "HTTP/1.1 101 OK\r\nConnection: upgrade\r\nUpgrade: echo\r\n\r\n")
				_, _ = io.Copy(conn, buffered.Reader)
			}
		}
		for r.URL.Path == "/download" && control.Flush() == nil {
			select {
			case line := <-d.more:
				fmt.Fprintln(w, line)
			case <-r.Context().Done():
				return
			}
		}
	})}
	go server.Serve(listener)
	d.t.Cleanup(func() { server.Close() })
	create(d.t, d.Host, fmt.Sprintf(`{"apiVersion":"v1","kind":"List","items":[
		{"apiVersion":"v1","kind":"Service","metadata":{"name":"web"},"spec":{"ports":[{"port":80}]}},
		{"apiVersion":"discovery.k8s.io/v1","kind":"EndpointSlice","metadata":{"name":"web","labels":{"kubernetes.io/service-name":"web"}},
			"addressType":"IPv4","ports":[{"port":8000}],"endpoints":[{"addresses":[%q]}]}]}`, d.web.Addr))
}

func (d *frontDoor) addRoute() {
	d.Kubectl("create", "ingress", "web", "--rule", "web.test/*=web:80")
	eventually(d.t, "the route is served", d.get)
}

// send sends the beginning of a request on a new connection.
func (d *frontDoor) send(path, rest string) (net.Conn, error) {
	conn, err := d.web.Dial(d.t.Context(), "tcp", net.JoinHostPort(d.Addr.String(), "80"))
	if err == nil {
		d.t.Cleanup(func() { conn.Close() })
		_ = conn.SetDeadline(time.Now().Add(5 * time.Minute))
		_, err = fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: web.test\r\n%s", path, rest)
	}
	return conn, err
}

func (d *frontDoor) get() error {
	conn, err := d.send("/", "\r\n")
	if err != nil {
		return err
	}
	defer conn.Close()
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("the status is %s", resp.Status)
	}
	return err
}

// longStreams are a download and an upgraded connection.
type longStreams struct {
	d                *frontDoor
	download, socket net.Conn
	lines            []*bufio.Reader
}

func (d *frontDoor) openStreams() *longStreams {
	s := &longStreams{d: d}
	var err error
	s.download, err = d.send("/download", "\r\n")
	d.must(err)
	resp, err := http.ReadResponse(bufio.NewReader(s.download), nil)
	d.must(err)
	s.socket, err = d.send("/socket", "Connection: upgrade\r\nUpgrade: echo\r\n\r\n")
	d.must(err)
	s.lines = []*bufio.Reader{bufio.NewReader(resp.Body), bufio.NewReader(s.socket)}
	_, err = http.ReadResponse(s.lines[1], nil)
	d.must(err)
	return s
}

func (s *longStreams) check(when string) {
	s.d.t.Helper()
	fmt.Fprintln(s.socket, when)
	select {
	case s.d.more <- when:
	case <-time.After(time.Minute): // the download has ended
	}
	for i, lines := range s.lines {
		if line, err := lines.ReadString('\n'); line != when+"\n" {
			s.d.t.Fatalf("%s, the stream %d has %q: %v", when, i, line, err)
		}
	}
}

func (s *longStreams) close() {
	s.download.Close()
	s.socket.Close()
}

// upgrade restarts Skiff from another file, which only root can reach. Meanwhile, no connection may fail.
func (d *frontDoor) upgrade() {
	dir := filepath.Join(d.Dir, "private")
	d.must(os.Mkdir(dir, 0o700))
	d.must(exec.Command("install", "-m", "700", d.Binary, dir+"/skiff").Run())
	d.Binary = dir + "/skiff"
	over, failed := make(chan struct{}), make(chan error, 1)
	go func() {
		for err := error(nil); ; err = d.get() {
			select {
			case <-over:
			case <-time.After(5 * time.Millisecond):
				if err == nil {
					continue
				}
			}
			failed <- err
			return
		}
	}()
	func() {
		defer close(over)
		d.Stop()
		d.Start()
		d.awaitMetric("skiff_ingress_proxy_up 1")
	}()
	d.must(<-failed)
}

func (d *frontDoor) shows(text string, args ...string) error {
	if r := d.Run("kubectl", args...); !strings.Contains(r.Stdout, text) {
		return fmt.Errorf("%q is missing; %s", text, r.Stderr)
	}
	return nil
}

func (d *frontDoor) awaitMetric(text string) {
	d.t.Helper()
	eventually(d.t, "a metric", func() error { return d.shows(text, "get", "--raw", "/api/v1/nodes/"+d.NodeName+"/proxy/metrics") })
}

func (d *frontDoor) wantProcesses(when string, n int) (pids []int) {
	d.t.Helper()
	eventually(d.t, "the proxy's processes "+when, func() error {
		pids = nil
		for _, p := range d.Processes() {
			if p.Name == "skiff-ingress" {
				pids = append(pids, p.PID)
			}
		}
		if len(pids) != n {
			return fmt.Errorf("there are %v, want %d", pids, n)
		}
		return nil
	})
	return pids
}

func (d *frontDoor) wantNothing(when string) {
	d.t.Helper()
	d.wantProcesses(when, 0)
	eventually(d.t, "nothing of the proxy "+when, func() error {
		left := d.Left()
		if _, err := os.Stat(instance.Of(d.DataDir).RunDir() + "/ingress"); err == nil {
			left = append(left, "the directory of skiff-ingress-")
		}
		if i := slices.IndexFunc(left, func(line string) bool { return strings.Contains(line, "skiff-ingress-") }); i >= 0 {
			return fmt.Errorf("left: %s", left[i])
		}
		return nil
	})
}

func (d *frontDoor) read(path string) string {
	d.t.Helper()
	text, err := os.ReadFile(path)
	d.must(err)
	return string(text)
}

func (d *frontDoor) wantConfined(pid int) {
	d.t.Helper()
	proc := fmt.Sprint("/proc/", pid)
	want := func(what, text, pattern string) {
		d.t.Helper()
		if !regexp.MustCompile(pattern).MatchString(text) {
			d.t.Errorf("want %s in %s:\n%s", pattern, what, text)
		}
	}
	threads, _ := filepath.Glob(proc + "/task/*/status")
	for _, thread := range append(threads, proc+"/status") {
		for _, pattern := range []string{`(?m)^Uid:(\t4\d{9}){4}\nGid:(\t4\d{9}){4}$`, `Groups:\s*\n`, `(Cap\w+:\t0+\n){5}`, `NoNewPrivs:\t1`, `Seccomp:\t2`} {
			want(thread, d.read(thread), pattern)
		}
	}
	want("the environment", d.read(proc+"/environ"), `^GODEBUG=containermaxprocs=0\x00GOMAXPROCS=\d+\x00$`)
	want("the score for lack of memory", d.read(proc+"/oom_score_adj"), `^\d`)
	if info, err := os.Stat(proc + "/mem"); err != nil || info.Sys().(*syscall.Stat_t).Uid != 0 {
		d.t.Errorf("the memory does not belong to root, so its own user can trace it: %v", err)
	}
	if files, err := os.ReadDir(proc + "/root"); err != nil || len(files) > 0 {
		d.t.Errorf("its root directory has %v: %v", files, err)
	}
	root, _ := os.Readlink(proc + "/root")
	links, _ := filepath.Glob(proc + "/fd/*")
	for _, link := range append(links, proc+"/cwd") {
		if target, err := os.Readlink(link); err == nil { // otherwise it was a connection
			want(link, target, `^(/dev/null|socket:.*|anon_inode:\[event(poll|fd)\]|`+regexp.QuoteMeta(filepath.Dir(root))+`/(output|root))$`)
		}
	}
	want("its cgroups", d.read(proc+"/cgroup"), `(?m)^(0:|\d+:memory):`+instance.Of(d.DataDir).IngressCgroup()+`$`)
	limit, _ := d.memoryFiles()
	if n, err := strconv.Atoi(strings.TrimSpace(d.read(limit))); err != nil || n > smallMemory*2/3 {
		d.t.Errorf("it may use %d bytes: %v", n, err)
	}
	want("the rules", strings.Join(d.Left(), "\n"), `table.*skiff-ingress-`)
	d.t.Log(regexp.MustCompile(`Rss(Anon|File):.*`).FindAllString(d.read(proc+"/status"), -1))
}

func (d *frontDoor) memoryFiles() (limit, usage string) {
	name := instance.Of(d.DataDir).IngressCgroup()
	if _, err := os.Stat("/sys/fs/cgroup/cgroup.controllers"); err == nil {
		return "/sys/fs/cgroup" + name + "/memory.max", "/sys/fs/cgroup" + name + "/memory.current"
	}
	return "/sys/fs/cgroup/memory" + name + "/memory.limit_in_bytes", "/sys/fs/cgroup/memory" + name + "/memory.usage_in_bytes"
}

// exhaustMemory stands for a mistake in the proxy's budgets: it lowers the limit to what is in use, and adds connections.
func (d *frontDoor) exhaustMemory(pid int) {
	limit, usage := d.memoryFiles()
	eventually(d.t, "a lower limit", func() error { return os.WriteFile(limit, []byte(d.read(usage)), 0) })
	eventually(d.t, "the kernel kills the proxy", func() error {
		for range 50 {
			if syscall.Kill(pid, 0) != nil {
				return nil
			}
			_, _ = d.send("/", "Unfinished: "+strings.Repeat("x", 16<<10)) // fails when it has worked
		}
		return fmt.Errorf("it uses %s", d.read(usage))
	})
}
