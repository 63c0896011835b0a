package conformance

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"skiff/test/conformance/images"
	"skiff/test/conformance/results"
	"skiff/test/e2e/host"
)

// These flags have distinct names, because go test has its own flags skip and parallel.
var (
	programs = flag.String("programs", "../../bin/conformance", "directory that scripts/conformance has created")
	out      = flag.String("out", "../../bin/conformance/out", "directory for the reports and logs")
	focus    = flag.String("focus", "", "run only specs whose names match")
	list     = flag.String("specs", "", "run only the specs in a file, one per line")
	part     = flag.String("part", "", "run a part of the recorded specs, such as others:2/6, and fail unless those that have passed do so again")
	skip     = flag.String("skip-specs", "", "skip specs whose names match")
	others   = flag.Bool("others", false, "run specs without the label [Conformance], except those that others.yaml leaves out")
	parallel = flag.Int("parallel-specs", 4, "number of specs that run concurrently, except serial ones")
	families = flag.String("families", "4", "IP families of the cluster, the primary one first: 4, 6, 46 or 64")
	debian   = flag.String("containerd", "", "run the specs with the label [NodeConformance] on the containerd of this Debian release")
	strict   = flag.Bool("strict", false, "fail if a spec does not pass")
)

// TestSuite runs upstream's specs on a new cluster of two nodes, and writes report.json, junit.xml,
// the full log and a summary to the directory for reports.
func TestSuite(t *testing.T) {
	labels := "Conformance"
	var wanted results.Specs
	switch {
	case *part != "":
		wanted = choosePart(t, *part)
		*focus, labels = named(wanted), ""
	case *list != "":
		for line := range strings.Lines(readFile(t, *list)) {
			wanted = append(wanted, results.Spec{Name: strings.TrimSpace(line)})
		}
		*focus, labels = named(wanted), ""
	case *debian != "":
		// Those that do not pass with the embedded runtime need what the machine lacks.
		lacking := slices.DeleteFunc(recordedSpecs(t), func(s results.Spec) bool {
			return s.State == results.Passed || !strings.Contains(s.Name, "[NodeConformance]")
		})
		if *skip, labels = leftOut(t, *skip), "NodeConformance"; len(lacking) > 0 {
			*skip += "|" + named(lacking)
		}
	case *others:
		*skip, labels = leftOut(t, *skip), "!Conformance"
	}
	dir := emptyDir(t, *out)
	server := newCluster(t)
	if *others {
		startSnapshotController(t, server, dir)
	}
	if err := run(server, dir, labels, left(t)); err != nil {
		t.Logf("the suite failed: %v", err) // expected if a spec fails
	}
	report, err := os.Open(filepath.Join(dir, "report.json"))
	if err != nil {
		t.Fatalf("the suite did not run, see %s: %v", filepath.Join(dir, "suite.log"), err)
	}
	defer report.Close()
	specs, err := results.Read(report)
	if err != nil {
		t.Fatal(err)
	}
	if specs = specs.Ran(); len(specs) == 0 {
		t.Fatalf("no spec ran, see %s", filepath.Join(dir, "suite.log"))
	}
	summary, err := os.Create(filepath.Join(dir, "summary.txt"))
	if err == nil {
		err = errors.Join(specs.Summarize(summary), summary.Close(), specs.Summarize(os.Stdout))
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range specs {
		if *strict && s.State != results.Passed {
			t.Errorf("%s: %s: %s", s.State, s.Name, s.Why)
		}
	}
	if *part != "" {
		for _, s := range wanted.Without(specs) {
			t.Errorf("did not run: %s", s.Name)
		}
	}
}

// named returns a pattern that matches these specs.
func named(specs results.Specs) string {
	var names []string
	for _, s := range specs {
		names = append(names, regexp.QuoteMeta(s.Name))
	}
	return "(" + strings.Join(names, "|") + `)\s*$`
}

// leftOut returns a pattern for the specs that are not run, in addition to skip.
func leftOut(t *testing.T, skip string) string {
	t.Helper()
	rules, err := results.ReadOthers("others.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if skip == "" {
		return rules.Skip()
	}
	return skip + "|" + rules.Skip()
}

// left returns the time for running specs, which leaves time for the report before go test's
// timeout.
func left(t *testing.T) time.Duration {
	t.Helper()
	end, ok := t.Deadline()
	if !ok {
		return 24 * time.Hour
	}
	return time.Until(end) * 9 / 10
}

// emptyDir creates an empty directory.
func emptyDir(t *testing.T, path string) string {
	t.Helper()
	path, err := filepath.Abs(path)
	if err == nil {
		err = os.RemoveAll(path)
	}
	if err == nil {
		err = os.MkdirAll(path, 0o755)
	}
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// newCluster starts a server and an agent with all images, and returns the server. Most
// specs about the network and the scheduler need a second node.
func newCluster(t *testing.T) *host.Host {
	t.Helper()
	archive := filepath.Join(t.TempDir(), "images.tar")
	set, err := images.Build(*programs)
	if err == nil {
		err = set.Write(archive)
	}
	if err != nil {
		t.Fatal(err)
	}
	// Each node needs its own mounts, because specs change them.
	resolvConf, err := os.ReadFile("/etc/resolv.conf")
	if err != nil {
		t.Fatal(err)
	}
	f := host.Families(*families)
	if !slices.Contains([]host.Families{host.IPv4, host.IPv6, host.DualStack, host.IPv6First}, f) {
		t.Fatalf("-families: unknown value %q, expected 4, 6, 46 or 64", f)
	}
	network := host.NewNetworkOf(t, f)
	server := host.New(t, host.Config{Network: network, NodeName: "one", ResolvConf: string(resolvConf)})
	agent := host.New(t, host.Config{Network: network, NodeName: "two", ResolvConf: string(resolvConf)})
	// The DRA driver has the same CDI files on both nodes, and removes them on each by itself.
	for _, h := range []*host.Host{server, agent} {
		if r := h.Run("sh", "-c", "mkdir -p /var/run/cdi && mount -t tmpfs cdi /var/run/cdi"); r.Code != 0 {
			t.Fatalf("give the node its own directory for CDI: %+v", r)
		}
	}
	// Specs for load balancers that run at once use the same ports, so they need addresses of their own.
	flags := append(f.Flags(), "--load-balancer-pool", "192.0.2.224/27,2001:db8::e0/123")
	if *others { // some specs for DRA use these versions without checking that they are on
		flags = append(flags, "--runtime-config", "resource.k8s.io/v1beta1=true,resource.k8s.io/v1beta2=true")
	}
	mirror := serveMirror(t, server, set)
	server.Start(append(flags, startRuntime(server, archive, mirror)...)...)
	agent.StartAgent(server, startRuntime(agent, archive, mirror)...)
	if *debian != "" {
		return server
	}
	for _, h := range []*host.Host{server, agent} {
		h.Import(archive)
		if err := os.WriteFile(filepath.Join(h.DataDir, "registries.yaml"), fmt.Appendf(nil, "mirrors: {registry.k8s.io: {endpoint: [%q]}}", mirror), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return server
}

// startRuntime starts Debian's containerd with all images, if it is wanted, and returns the node's flags for it.
func startRuntime(h *host.Host, archive, mirror string) []string {
	if *debian == "" {
		return nil
	}
	rt := h.StartContainerd(*debian)
	rt.Import(archive)
	rt.Mirror("registry.k8s.io", mirror)
	return rt.Flags()
}

// serveMirror serves the images on a host until the end of the test, and returns the URL.
func serveMirror(t *testing.T, h *host.Host, set images.Set) string {
	t.Helper()
	mirror := &httptest.Server{Config: &http.Server{Handler: set}}
	err := h.Inside(func() (err error) {
		mirror.Listener, err = net.Listen("tcp", net.JoinHostPort(h.Addr.String(), "0"))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	mirror.Start()
	t.Cleanup(mirror.Close)
	return mirror.URL
}

// startSnapshotController installs what distributions add for snapshots of CSI volumes: their definitions, and the
// controller, which runs until the end of the test.
func startSnapshotController(t *testing.T, server *host.Host, dir string) {
	t.Helper()
	csi, err := filepath.Abs(filepath.Join(*programs, "csi"))
	if err != nil {
		t.Fatal(err)
	}
	// Skiff has installed its own definitions of three of these kinds.
	server.Kubectl("apply", "--server-side", "--force-conflicts", "-k", filepath.Join(csi, "snapshot-definitions"))
	log, err := os.Create(filepath.Join(dir, "snapshot-controller.log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd := server.Command(t.Context(), filepath.Join(csi, "snapshot-controller"), "--kubeconfig", server.Kubeconfig)
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // killed with the test's context
}

// run runs ginkgo on the server's host until all specs have ended, or until the timeout.
func run(server *host.Host, dir, labels string, timeout time.Duration) error {
	log, err := os.Create(filepath.Join(dir, "suite.log"))
	if err != nil {
		return err
	}
	defer log.Close()
	path, err := filepath.Abs(*programs)
	if err != nil {
		return err
	}
	args := []string{
		"--procs", strconv.Itoa(*parallel), "--timeout", timeout.String(), "--no-color", "--label-filter", labels, "--focus", *focus, "--skip", *skip,
		"--output-dir", dir, "--json-report", "report.json", "--junit-report", "junit.xml", filepath.Join(path, "e2e.test"), "--",
		"--provider", "skeleton", "--kubeconfig", server.Kubeconfig, "--kubectl-path", filepath.Join(path, "kubectl"),
		"--e2e-output-dir", dir, "--disable-log-dump",
	}
	if *others { // many specs for the network skip themselves without it
		args = append(args, "--num-nodes", "2")
	}
	if *strict { // upstream's own jobs retry as well
		args = append([]string{"--flake-attempts", "2"}, args...)
	}
	cmd := server.Command(context.Background(), filepath.Join(path, "ginkgo"), args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, log, log
	if err := cmd.Run(); err != nil {
		var exit *exec.ExitError
		if errors.As(err, &exit) {
			return fmt.Errorf("exit code %d", exit.ExitCode())
		}
		return err
	}
	return nil
}
