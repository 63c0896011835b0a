package e2e

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/tools/txtar"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"skiff/test/e2e/host"
	"skiff/test/image"
)

// composeBox has two Compose projects.
type composeBox struct {
	*host.Host
	dir string
}

// TestCompose checks what users of Compose rely on, with the projects in testdata/compose.txtar.
func TestCompose(t *testing.T) {
	t.Parallel()
	b := composeBox{Host: host.New(t, host.Config{Network: host.NewNetwork(t)})}
	b.Start()
	b.Import(host.WriteVariant(t, b.Dir, image.Image{
		Name: "skiff.test/compose:v1", Volumes: []string{"/var/lib/implicit"}, HealthCheck: []string{"CMD-SHELL", "test -e /tmp/connected"},
		Files: []image.File{
			{Name: "etc/passwd", Data: []byte("root:x:0:0::/:/bin/sh\nweb:x:33:33::/:/bin/sh\n")},
			{Name: "etc/group", Data: []byte("root:x:0:\nweb:x:33:\nvideo:x:44:\nstaff:x:50:\n")},
			{Name: "data/", Owner: 33, Mode: 0o700}, {Name: "data/seed", Owner: 33, Data: []byte("seed\n")},
		},
	}))
	archive, err := txtar.ParseFile("testdata/compose.txtar")
	if err == nil {
		b.dir = filepath.Join(b.Dir, "projects")
		files, _ := txtar.FS(archive)
		err = os.CopyFS(b.dir, files)
	}
	if err != nil {
		t.Fatal(err)
	}
	b.apply(t, "shop")
	b.apply(t, "blog")
	b.prints(t, "shop/web", "cat /data/order", "migrate db-healthy web")
	b.checkContainer(t)
	b.checkNetworks(t)
	b.checkRestarts(t)

	// Another secret restarts its pod, which keeps the VOLUME of its image, and gets its stop signal.
	b.prints(t, "shop/web", "echo kept >/var/lib/implicit/file; rm /data/seed; : >/data/order", "")
	if err := os.WriteFile(filepath.Join(b.dir, "shop", "password"), []byte("second\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	b.apply(t, "shop")
	b.prints(t, "shop/web", "cat /data/order /var/lib/implicit/file /run/secrets/password; ls /data", "usr1 web kept second order")

	b.prints(t, "shop/web", ": >/data/order; sync", "")
	b.PowerCut()
	b.Start()
	b.prints(t, "shop/web", "cat /data/order", "db-healthy web")
}

func (b composeBox) apply(t *testing.T, project string) {
	t.Helper()
	if r := tryApply(b.Host, b.Skiff("compose", "convert", filepath.Join(b.dir, project))); r.Code != 0 {
		t.Fatal(r.Stderr)
	}
}

func tryApply(h *host.Host, text string, flags ...string) host.Result {
	file := filepath.Join(h.Dir, "objects.yaml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		return host.Result{Code: 1, Stderr: err.Error()}
	}
	return h.Run("kubectl", append([]string{"apply", "-f", file}, flags...)...)
}

// prints waits until a script prints some words in a container, which is NAMESPACE/DEPLOYMENT[/CONTAINER].
func (b composeBox) prints(t *testing.T, where, script, want string) {
	t.Helper()
	names := strings.Split(where, "/")
	eventually(t, where+": "+script, func() error {
		r := b.Run("kubectl", "exec", "-n", names[0], "deploy/"+names[1], "-c", names[len(names)-1], "--", "sh", "-c", script)
		if got := strings.Join(strings.Fields(r.Stdout), " "); got != want || r.Code != 0 {
			return fmt.Errorf("got %q, want %q; %s", got, want, r.Stderr)
		}
		return nil
	})
}

func (b composeBox) checkContainer(t *testing.T) {
	var scripts, want []string
	for _, c := range [][2]string{
		{"id -un; id -gn; id -Gn | grep -o video", "web staff video"},
		{"stat -c %U:%a /data; cat /data/seed", "web:700 seed"},
		{`echo "$LITERAL"; env | grep -c _SERVICE_HOST; ls /run/secrets`, "$(HOME)$$ 1 password"},
		{"cat /run/secrets/password /etc/shop.conf; stat -c %F /created", "first single directory"},
		{"ulimit -n; umask; cat /proc/sys/net/core/somaxconn", "1234 0027 777"},
		{"df -k /dev/shm | awk '/shm/ {print $2}'; stat -fc %T /scratch", "8192 tmpfs"},
		{"hostname; cat /proc/1/comm", "front pause"},
		{"awk '/host.docker.internal/ {print $1}' /etc/hosts", b.Addr.String()},
	} {
		scripts, want = append(scripts, c[0]), append(want, c[1])
	}
	b.prints(t, "shop/web", strings.Join(scripts, "; "), strings.Join(want, " "))
	// The device can be opened, and the same one as a volume cannot.
	b.prints(t, "shop/vpn", "true </dev/mine && echo opened; cat /proc/sys/net/ipv4/ip_forward", "opened 1")
	b.prints(t, "shop/vpn/client", "cat /tmp/saw; (true </dev/other) 2>/dev/null || echo denied", "connected denied")
}

func (b composeBox) checkNetworks(t *testing.T) {
	reach := func(names ...string) string {
		return "for n in " + strings.Join(names, " ") + "; do (nc -w1 $n 8080 </dev/null >/dev/null 2>&1 && echo $n >>/tmp/reached) & done; wait; sort /tmp/reached; rm /tmp/reached"
	}
	b.prints(t, "shop/web", reach("Shop_DB", "database", "db", "sick", "blog"), "Shop_DB blog database db sick")
	// nginx asks without the search path, and often at Docker's address.
	b.prints(t, "shop/web", "for n in database. blog.; do nslookup -type=a $n 127.0.0.11 | grep -c ^Name; done", "1 1")
	b.prints(t, "shop/db", "hostname; nslookup -type=a web. | grep -c ^Name", "db 1")
	// The blog shares a network with web only, which has published 8080 anyway.
	b.prints(t, "blog/blog", reach("web", "db", "db.shop", "sick.shop"), "web")
	b.prints(t, "shop/db", reach("web", "blog.blog"), "web")
	for address, open := range map[string]bool{"127.0.0.1:8001": true, b.Addr.String() + ":8001": true, "127.0.0.1:8002": true, "127.0.0.1:8004": true, b.Addr.String() + ":8002": false} {
		conn, err := b.Dial(t.Context(), "tcp", address)
		if err == nil {
			conn.Close()
		}
		if (err == nil) != open {
			t.Errorf("connect to %s: %v", address, err)
		}
	}
	b.prints(t, "blog/blog", "probe ask udp "+b.Addr.String()+":8003 | cut -d' ' -f1", "front")
	b.prints(t, "blog/blog", `(printf 'GET / HTTP/1.0\r\nHost: shop.example\r\n\r\n'; sleep 1) | nc `+b.Addr.String()+" 80 | grep -o ^front", "front")
}

func (b composeBox) checkRestarts(t *testing.T) {
	states := func() string {
		return b.Kubectl("get", "pods", "-n", "shop", "-l", "app.kubernetes.io/name in (sick, ends, fails)", "-o",
			"jsonpath={range ..containerStatuses[*]}{.name}:{.ready}:{.restartCount}:{.state.terminated.exitCode} {end}")
	}
	eventually(t, "restart policies", func() error {
		if got, want := states(), "ends:false:0:0 fails:false:1:3 sick:false:0: "; got != want {
			return fmt.Errorf("got %q, want %q", got, want)
		}
		return nil
	})
}

// TestComposeAccepted sends the converter's output to a server. $SKIFF_COMPOSE_CORPUS may be a directory with further
// projects, each in a folder, of which 95 % have to be accepted.
func TestComposeAccepted(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	h.Start("--enable", "traefik")
	eventually(t, "Traefik's definitions", func() error {
		return failure(h.Run("kubectl", "get", "ingressroutes.traefik.io,middlewares.traefik.io"))
	})
	namespaces := kubernetes.NewForConfigOrDie(h.RESTConfig()).CoreV1().Namespaces()
	accepts := func(text string) error {
		namespace := metav1.ObjectMeta{Name: regexp.MustCompile(`(?m)^  namespace: "?([\w-]+)`).FindStringSubmatch(text)[1]}
		_, _ = namespaces.Create(t.Context(), &corev1.Namespace{ObjectMeta: namespace}, metav1.CreateOptions{}) // it may exist
		return failure(tryApply(h, text, "--dry-run=server", "--server-side", "--validate=strict"))
	}
	paths, _ := filepath.Glob("../../internal/programs/compose/translate/testdata/*.txtar")
	for _, path := range paths {
		archive, err := txtar.ParseFile(path)
		if err == nil && archive.Files[len(archive.Files)-1].Data[0] == '#' {
			err = accepts(string(archive.Files[len(archive.Files)-1].Data))
		}
		if err != nil {
			t.Errorf("%s: %v", path, err)
		}
	}
	if dir := os.Getenv("SKIFF_COMPOSE_CORPUS"); dir != "" {
		measureCorpus(t, h, dir, accepts)
	}
}

func failure(r host.Result) error {
	if r.Code != 0 {
		return fmt.Errorf("%s", r.Stderr)
	}
	return nil
}

// measureCorpus does what a project leaves to its user. A file named arguments in its folder takes the place of the
// folder on the command line, with DIR for that; and variables without a value get one.
func measureCorpus(t *testing.T, h *host.Host, dir string, accepts func(string) error) {
	projects, _ := filepath.Glob(filepath.Join(dir, "*"))
	unset := regexp.MustCompile(`the variable (\w+) (?:is not set|needs a value)|to be empty: ([\w, ]+)`)
	var accepted, asTheyAre int
	for _, project := range projects {
		own, _ := os.ReadFile(filepath.Join(project, "arguments"))
		args := strings.Fields("compose convert " + strings.ReplaceAll(cmp.Or(string(own), "DIR"), "DIR", project))
		r := h.Run("skiff", args...)
		isComplete := r.Code == 0 && own == nil
		for ; r.Code != 0 && unset.MatchString(r.Stderr) && len(args) < 1000; r = h.Run("skiff", args...) {
			for _, m := range unset.FindAllStringSubmatch(r.Stderr, -1) {
				for name := range strings.FieldsSeq(strings.ReplaceAll(m[1]+m[2], ",", " ")) {
					args = append(args, "-e", name+"="+exampleValue(name, len(args)))
				}
			}
		}
		err := failure(r)
		if err == nil {
			err = accepts(r.Stdout)
		}
		if err != nil {
			t.Logf("%s: %v", project, err)
		} else if accepted++; isComplete {
			asTheyAre++
		}
	}
	t.Logf("of %d projects, %d are accepted, %d of them without further variables or arguments", len(projects), accepted, asTheyAre)
	if accepted == 0 || accepted*100 < len(projects)*95 {
		t.Fail()
	}
}

func exampleValue(variable string, n int) string {
	switch {
	case strings.HasSuffix(variable, "PORT"):
		return fmt.Sprint(20000 + n)
	case regexp.MustCompile(`(?i)DIR|PATH|LOCATION|FOLDER|CONFIG$|DATA$`).MatchString(variable):
		return fmt.Sprint("/srv/", n)
	}
	return "example"
}
