package e2e

import (
	"compress/gzip"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"skiff/internal/protocol/health"
	"skiff/test/e2e/host"
)

// TestProblemsOfApplications causes each fault in a namespace of its own.
func TestProblemsOfApplications(t *testing.T) {
	t.Parallel()
	lan := host.NewNetwork(t)
	h, desk := host.New(t, host.Config{Network: lan}), host.New(t, host.Config{Network: lan, NodeName: "desk"})
	in := newInbox(t, h)
	h.Start("--notify", in.url)
	h.ImportBox()
	in.page = openDashboard(t, h, desk)
	object := func(version, kind, spec string) string {
		return fmt.Sprintf("---\n{apiVersion: %s, kind: %s, metadata: {name: app}, spec: {%s}}\n", version, kind, spec)
	}
	template := func(container, pod string) string {
		return fmt.Sprintf(`template: {metadata: {labels: {app: app}}, spec: {terminationGracePeriodSeconds: 1, containers: [{name: main, image: %q, %s}], %s}}`, host.BoxImage, container, pod)
	}
	deployment := func(container, pod string) string {
		return object("apps/v1", "Deployment", "selector: {matchLabels: {app: app}}, "+template(container, pod))
	}
	ingress := func(name, class string) string {
		return object("networking.k8s.io/v1", "Ingress", "ingressClassName: "+class+", rules: [{host: "+name+".example, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: app, port: {number: 80}}}}]}}]")
	}
	const idle, mounts = `command: [sleep, "9999"], `, `volumeMounts: [{name: data, mountPath: /data}]`
	claimed := deployment(idle+mounts, "volumes: [{name: data, persistentVolumeClaim: {claimName: app}}]")
	job := "backoffLimit: 0, " + template(`command: ["false"]`, "restartPolicy: Never")
	var want, namespaces []string
	for _, f := range [][3]string{
		{"crash", "ContainerCrashing", deployment(`command: [sh, -c, "echo planted words; exit 3"], terminationMessagePolicy: FallbackToLogsOnError`, "")},
		{"oom", "OutOfMemory", deployment(`command: [dd, if=/dev/zero, of=/dev/null, bs=64M, count=1], resources: {limits: {memory: 24Mi}}`, "")},
		{"command", "ContainerCannotStart", deployment("command: [planted]", "")},
		{"root", "ContainerCannotStart", deployment(idle+"securityContext: {runAsNonRoot: true}", "")},
		{"image", "ImagePullFailing", strings.Replace(deployment("imagePullPolicy: Never", ""), host.BoxImage, "skiff.test/none:v1", 1)},
		{"secret", "ConfigMissing", deployment(idle+"envFrom: [{secretRef: {name: none}}]", "")},
		{"liveness", "LivenessProbeFailing", deployment(idle+"livenessProbe: {tcpSocket: {port: 1}, periodSeconds: 1}", "")},
		{"mount", "VolumeMountFailing", deployment(idle+mounts, "volumes: [{name: data, configMap: {name: none}}]")},
		{"large", "PodUnschedulable", deployment("resources: {requests: {cpu: 1000}}", "")},
		{"selector", "PodUnschedulable", deployment("", "nodeSelector: {disk: none}")},
		{"no-claim", "ClaimMissing", claimed},
		{"class", "ClaimPending", claimed + object("v1", "PersistentVolumeClaim", "storageClassName: none, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}")},
		{"account", "PodsRefused", deployment("", "serviceAccountName: none")},
		{"quota", "PodsRefused", object("v1", "ResourceQuota", "hard: {pods: 0}") + deployment(idle, "")},
		{"runtime", "PodsRefused", deployment("", "runtimeClassName: none")},
		{"init", "ContainerCrashing", deployment(idle, fmt.Sprintf(`initContainers: [{name: init, image: %q, command: ["false"]}]`, host.BoxImage))},
		{"host-path", "VolumeMountFailing", deployment(idle+mounts, "volumes: [{name: data, hostPath: {path: /none, type: Directory}}]")},
		{"readiness", "PodNotReady", deployment(`command: [sh, -c, "touch /ok; sleep 15; rm /ok; sleep 9999"], readinessProbe: {exec: {command: [ls, /ok]}, periodSeconds: 5, failureThreshold: 1, timeoutSeconds: 5}`, "")},
		{"pod", "PodFailed", object("v1", "Pod", fmt.Sprintf(`restartPolicy: Never, containers: [{name: main, image: %q, command: ["false"]}]`, host.BoxImage))},
		{"port", "LoadBalancerPending", object("v1", "Service", "type: LoadBalancer, ports: [{port: 6443}]")},
		{"closed", "RouteClosed", strings.Replace(ingress("d", "skiff"), "{name: app}", "{name: app, annotations: {konghq.com/plugins: auth}}", 1) + object("v1", "Service", "ports: [{port: 80}]")},
		{"port-name", "ServicePortUnknown", deployment(idle, "") + object("v1", "Service", "type: NodePort, selector: {app: app}, ports: [{port: 80, targetPort: http}]")},
		{"job", "JobFailed", object("batch/v1", "Job", job)},
		{"cron", "CronJobFailing", object("batch/v1", "CronJob", `schedule: "* * * * *", jobTemplate: {spec: {`+job+"}}")},
		{"ingress-class", "IngressClassMissing", ingress("a", "traefik-internal")},
		{"backend", "RouteBackendMissing", ingress("b", "skiff")},
		{"labels", "ServiceWithoutPods", ingress("c", "skiff") + object("v1", "Service", "selector: {app: typo}, ports: [{port: 80}]")},
		{"chart", "ChartFailed", object("helm.cattle.io/v1", "HelmChart", "chartContent: AAAA")},
	} {
		apply := h.Command(t.Context(), "kubectl", "create", "-n", f[0], "-f", "-")
		apply.Stdin = strings.NewReader("---\n{apiVersion: v1, kind: Namespace, metadata: {name: " + f[0] + "}}\n" + f[2])
		if r := h.Finish(apply); r.Code != 0 {
			t.Fatalf("%s: %s", f[0], r.Stderr)
		}
		want, namespaces = append(want, f[1]+" "+f[0]), append(namespaces, f[0])
	}
	in.agree(t, h, want...)
	if out := h.Kubectl("get", "--raw", health.Path, "--as", "mallory"); strings.Contains(out, "name") {
		t.Errorf("a user without rights sees %s", out)
	}
	h.Kubectl(append([]string{"delete", "namespace", "--wait=false"}, namespaces...)...)
	in.agree(t, h)
	h.PowerCut()
	h.Start()
	for _, text := range []string{"booted after a power cut", "| planted words", "OOMKill", "namespace crash was deleted, by ", "Deployment crash/app was created with"} {
		awaitOutput(t, h, text, "history")
	}
	if strings.Contains(h.Log(), "planted-token") {
		t.Error("the log has the URL")
	}
}

// TestProblemsOfServers takes the leader, which is the only one with the setting, and then the quorum.
func TestProblemsOfServers(t *testing.T) {
	t.Parallel()
	c := newBoxes(t, host.Config{})
	one, two, three := c.servers[0], c.servers[1], c.servers[2]
	in := newInbox(t, three)
	configure(t, one, "notify: "+in.url)
	c.start(t)
	in.page = openDashboard(t, three, three)
	deserted := openDashboard(t, one, three)

	one.PowerCut()
	cut := time.Now()
	eventually(t, "the page of the lost server says so", func() error {
		if shown := deserted(); !slices.Contains(shown, "offline") {
			return fmt.Errorf("it shows %q", shown)
		}
		return nil
	})
	t.Logf("the page has noticed it after %s", time.Since(cut).Round(time.Second))
	in.agree(t, two, "NodeLost one")
	in.agree(t, three, "NodeLost one")
	one.Start()
	in.agree(t, three)
	three.Kubectl("delete", "node", "two")
	in.agree(t, three, "NodeDeleted two")
	two.Stop()
	two.Start()
	in.agree(t, three)
	one.PowerCut()
	two.PowerCut()
	in.agree(t, three, "QuorumLost")
	awaitOutput(t, three, "one booted after a power cut", "history")
	one.Launch()
	two.Start()
	in.agree(t, three)
}

// configure adds a line to a host's configuration file, and returns the function that takes it back.
func configure(t *testing.T, h *host.Host, line string) (undo func()) {
	before := contentOfFile(t, h.ConfigFile)
	write(t, h.ConfigFile, before+line+"\n")
	return func() { write(t, h.ConfigFile, before) }
}

// faultySite is a server with agents, on which faults are caused.
type faultySite struct {
	keeper
	*inbox
	agents map[string]*host.Host
}

// fault is caused by a function that returns its repair.
type fault struct {
	problem string
	cause   func() (repair func())
}

func newFaultySite(t *testing.T, agents []string, flags ...string) *faultySite {
	onlyWithAllProblems(t)
	lan := host.NewNetwork(t)
	s := &faultySite{keeper: keeper{host.New(t, host.Config{Network: lan}), t}, agents: map[string]*host.Host{}}
	s.inbox = newInbox(t, s.Host)
	s.Start(append(flags, "--notify", s.url)...)
	s.ImportBox()
	for _, name := range agents {
		s.agents[name] = host.New(t, host.Config{Network: lan, NodeName: name, DiskSize: 400 << 20})
		s.agents[name].StartAgent(s.Host, "--eviction-pressure-transition-period", "10s")
	}
	s.page = openDashboard(t, s.Host, s.Host)
	return s
}

// endure causes faults that do not explain each other, and then repairs them.
func (s *faultySite) endure(faults ...fault) {
	var want []string
	var repairs []func()
	for _, f := range faults {
		want, repairs = append(want, f.problem), append(repairs, f.cause())
	}
	s.agree(s.t, s.Host, want...)
	for _, repair := range repairs {
		repair()
	}
	s.agree(s.t, s.Host)
}

func (s *faultySite) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *faultySite) badFile(h *host.Host, name string) func() func() {
	return func() func() {
		path := filepath.Join(h.DataDir, name)
		s.check(os.MkdirAll(filepath.Dir(path), 0o700))
		write(s.t, path, "{planted")
		return func() { s.check(os.Remove(path)) }
	}
}

func (s *faultySite) object(kind, manifest string) func() func() {
	return func() func() {
		s.apply("---\n" + manifest)
		return func() { s.Kubectl("delete", kind) }
	}
}

func (s *faultySite) deadWebhook(rule string) func() func() {
	return s.object("validatingwebhookconfiguration/dead", `{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingWebhookConfiguration, metadata: {name: dead}, webhooks: [{
		name: dead.example.com, sideEffects: None, admissionReviewVersions: [v1], clientConfig: {service: {namespace: default, name: gone}},
		rules: [{apiGroups: ["*"], apiVersions: ["*"], operations: ["*"], resources: [`+rule+`]}]}]}`)
}

func TestProblemsOfBoxes(t *testing.T) {
	s := newFaultySite(t, []string{"a", "b", "c"})
	a, b, c := s.agents["a"], s.agents["b"], s.agents["c"]
	s.endure(
		fault{"ManifestOutOfSync", s.badFile(s.Host, "manifests/typo.yaml")},
		fault{"ImageImportFailed a", s.badFile(a, "images/half.tar")},
		fault{"RestartNeeded box", func() func() { return configure(t, s.Host, "event-ttl: 2h") }},
		fault{"ConfigInvalid a", func() func() { return configure(t, a, "max-pods: many") }},
		fault{"DiskFull b", func() func() { return fill(t, filepath.Join(b.DataDir, "ballast")) }},
		fault{"DataDirExposed c", func() func() {
			s.check(os.Chmod(c.DataDir, 0o777))
			return func() { s.check(os.Chmod(c.DataDir, 0o711)) }
		}},
		fault{"ForwardingOff c", func() func() {
			// Once is not enough: the overlay turns it on again whenever a link, an address or a node changes.
			firewall := c.Command(t.Context(), "sh", "-c", "while echo 0 >/proc/sys/net/ipv4/ip_forward; do sleep 1; done")
			s.check(firewall.Start())
			return func() {
				s.check(firewall.Process.Kill())
				_ = firewall.Wait() // it was killed
				c.Configure("echo 1 >/proc/sys/net/ipv4/ip_forward")
			}
		}},
		fault{"WebhookFailing dead", s.deadWebhook("podtemplates")},
		fault{"APIServiceUnavailable v1.gone.example.com", s.object("apiservice/v1.gone.example.com", `{apiVersion: apiregistration.k8s.io/v1, kind: APIService,
			metadata: {name: v1.gone.example.com}, spec: {group: gone.example.com, version: v1, groupPriorityMinimum: 1, versionPriority: 1, service: {namespace: default, name: gone}}}`)},
	)
	s.endure(
		fault{"NodeNotReady a", s.badFile(a, "cni/net.d/00-broken.conflist")},
		fault{"NodeLost b", func() func() { b.Unplug(); return b.Plug }},
		fault{"MemoryPressure c", func() func() {
			c.Stop()
			c.ResumeAgent("--eviction-soft", "memory.available<99.9%", "--eviction-soft-grace-period", "memory.available=1h")
			return func() { c.Stop(); c.ResumeAgent() }
		}},
	)
	s.endure(fault{"WebhookFailing dead", s.deadWebhook("nodes/status, leases")})
}

// TestProblemsOfEvictions has a cluster of its own, because it takes minutes until the pods come rarely.
func TestProblemsOfEvictions(t *testing.T) {
	s := newFaultySite(t, nil)
	s.endure(fault{"PodsEvicted default", s.object("deployment/app", `{apiVersion: apps/v1, kind: Deployment, metadata: {name: app}, spec: {selector: {matchLabels: {app: app}},
		template: {metadata: {labels: {app: app}}, spec: {containers: [{name: main, image: "`+host.BoxImage+`",
		command: [sh, -c, "head -c 3000000 /dev/zero >/tmp/x; sleep 9999"], resources: {limits: {ephemeral-storage: 1Mi}}}]}}}}`)})
}

func TestProblemsOfVolumes(t *testing.T) {
	s := newFaultySite(t, []string{"a", "b"}, "--backup-to", "node://a", "--volume-backup-interval", "0")
	b := s.agents["b"]
	b.ImportBox()
	for _, namespace := range []string{"hook", "setting", "deleted"} {
		s.applyOn("box", namespace, wikiApp(namespace))
	}
	s.applyOn("b", "far", wikiApp("far"))
	annotated := func(namespace, object, key, value string, then ...string) func() func() {
		set := func(text string) {
			if s.Kubectl("-n", namespace, "annotate", object, text); then != nil {
				s.Run("skiff", then...)
			}
		}
		return func() func() { set(key + "=" + value); return func() { set(key + "-") } }
	}
	s.inWiki("hook", "true", "")
	s.endure(
		fault{"VolumeBackupFailing hook", annotated("hook", "pod/wiki-0", "pre.hook.backup.velero.io/command", `["false"]`, "volume", "backup", "hook/data")},
		fault{"VolumeSettingInvalid setting", annotated("setting", "pvc/data", "skiff/backup-interval", "often")},
		fault{"ClaimDeleted deleted", func() func() {
			s.Kubectl("-n", "deleted", "delete", "pvc/data", "--wait=false")
			return func() { s.Kubectl("delete", "namespace/deleted") }
		}},
		fault{"FileSystemReadOnly b", func() func() {
			dir := filepath.Join(b.DataDir, "volumes")
			s.check(errors.Join(unix.Mount(dir, dir, "", unix.MS_BIND, ""), unix.Mount("", dir, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY, "")))
			repair := func() { _ = unix.Unmount(dir, unix.MNT_DETACH) }
			t.Cleanup(repair)
			return repair
		}},
	)
	s.endure(fault{"NodeLost b", func() func() { b.PowerCut(); return func() { b.ResumeAgent() } }})
	s.endure(fault{"VolumeUnreachable far", func() func() {
		b.PowerCut()
		s.Kubectl("delete", "node/b")
		return func() { s.Kubectl("delete", "namespace/far") }
	}})
}

// TestProblemsOfNone takes a healthy cluster through a rollout, an upgrade, and a reboot of its leader.
func TestProblemsOfNone(t *testing.T) {
	onlyWithAllProblems(t)
	c := newBoxes(t, host.Config{})
	b, k := newBuilds(t, c.servers...), keeper{c.servers[0], t}
	in := newInbox(t, host.New(t, host.Config{Network: c.lan, NodeName: "desk"}))
	for _, h := range c.servers {
		configure(t, h, "notify: "+in.url)
	}
	c.start(t)
	for _, h := range c.servers {
		h.ImportBox()
	}
	k.apply(wikiApp("wiki"))
	k.inWiki("wiki", "true", "")
	k.Kubectl("-n", "wiki", "rollout", "restart", "statefulset/wiki")
	k.Kubectl("-n", "wiki", "rollout", "status", "statefulset/wiki")
	k.Skiff("upgrade", b.archive(6, gzip.NoCompression, b.Executable(6)))
	leader, _ := c.leader(t, k.Host)
	leader.Skiff("stop", "--all")
	_ = leader.Wait()
	time.Sleep(time.Minute) // longer than a problem needs to be sent
	leader.Start()
	k.inWiki("wiki", "true", "")
	time.Sleep(time.Minute)
	in.expectSilence(t)
	t.Log(k.Skiff("history"))
	k.Skiff("notify", "test")
	if got := in.open(); !slices.Equal(got, []string{"Test"}) {
		t.Errorf("the webhook has %q", got)
	}
}

func onlyWithAllProblems(t *testing.T) {
	if os.Getenv("SKIFF_PROBLEMS") == "" {
		t.Skip("make test-problems runs this test")
	}
	t.Parallel()
}
