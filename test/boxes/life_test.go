package boxes

import (
	"os"
	"regexp"
	"runtime"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"skiff/test/boxes/machine"
	"skiff/test/install/testrelease"
)

// TestLife runs the tutorial and ten more pods, which must all be back after a reboot and after a power cut.
func TestLife(t *testing.T) {
	for name, of := range map[string]machine.Model{
		"arm64":   {Arch: "arm64", Kernel: machine.CommonKernel, Megabytes: 256, IOPS: 100},
		"armv7":   {Arch: "arm", Kernel: machine.OldestKernel, Megabytes: 256, CgroupV1: true},
		"systemd": {Arch: runtime.GOARCH, Kernel: machine.NewestKernel, Megabytes: 512, Systemd: true, Options: "mitigations=off"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			files := filesFor(t, of)
			files["root/bin/example/any/images.tar.gz"] = read(t, "../../bin/example/"+of.Arch+"/images.tar.gz")
			install := "bin/skiff install"
			if of.Systemd {
				install = publish(t, files)
			}
			m := machine.New(t, of, files)
			t.Log(m.Run("uname -rm; grep MemTotal /proc/meminfo"))
			empty := m.ShutDown()
			m.Boot()
			for _, step := range tutorial(t, "sh") {
				m.Run(strings.NewReplacer("ADDRESS", machine.Address, "bin/skiff install", install).Replace(step))
			}
			b := serveWeb(t, m)
			if of.Systemd {
				b.Run("skiff kubectl exec deployment/web -- busybox cat /proc/1/attr/current | grep '(enforce)'")
			}
			b.expectNoOOMKill()

			t.Logf("the shutdown took %.1f s, and %.1f s without Skiff", b.ShutDown().Seconds(), empty.Seconds())
			b.Boot()
			for _, p := range b.awaitWeb() {
				if last := p.Status.ContainerStatuses[0].LastTerminationState.Terminated; last == nil || last.Reason != "NodeShutdown" {
					t.Errorf("%s was not stopped gracefully: %v", p.Name, last)
				}
			}
			b.CutPower()
			b.Boot()
			b.awaitWeb()
			b.Run("curl -K curlrc https://notes.home.arpa/keys/todo | grep 'buy milk'")
			b.expectNoOOMKill()
		})
	}
}

// TestRelease installs the archive of a release, and runs the tutorial with it.
func TestRelease(t *testing.T) {
	archive := os.Getenv("SKIFF_ARCHIVE")
	if archive == "" {
		t.Skip("make test-release runs this test")
	}
	of := machine.Model{Arch: "arm64", Kernel: machine.CommonKernel, Megabytes: 256}
	m := machine.New(t, of, map[string][]byte{"root/skiff-arm64.tar.gz": read(t, archive)})
	for _, step := range append(tutorial(t, "sh archive"), tutorial(t, "sh")[1:]...) {
		t.Log(m.Run(strings.ReplaceAll(step, "ADDRESS", machine.Address)))
	}
	m.Eventually("the restored note", func() error {
		_, err := m.Try("curl -K curlrc https://notes.home.arpa/keys/todo | grep 'buy milk'")
		return err
	})
	t.Log(m.Run("skiff version"))
}

// tutorial returns the steps of the tutorial that need one box, from the code blocks with an info string.
func tutorial(t *testing.T, info string) (steps []string) {
	page, _, found := strings.Cut(string(read(t, "../../docs/getting-started/tutorial.md")), "Add a second and a third box")
	for _, block := range regexp.MustCompile("(?s)```"+info+"\n(.*?)```").FindAllStringSubmatch(page, -1) {
		steps = append(steps, block[1])
	}
	if !found || len(steps) == 0 {
		t.Fatal("the tutorial has changed its structure")
	}
	return steps
}

// publish replaces the executable among a box's files with a release of it, and returns the line that installs that.
func publish(t *testing.T, files map[string][]byte) string {
	version := strings.Fields(output(t, os.Getenv("SKIFF_DIST")+"/skiff-"+runtime.GOARCH, "version"))[1]
	for name, data := range testrelease.New(t, version, testrelease.NewKey(t), files["root/bin/skiff"]) {
		files["srv/"+name] = data
	}
	delete(files, "root/bin/skiff")
	return "busybox httpd -p 127.0.0.1:8000 -h /srv; curl -fsSL http://127.0.0.1:8000/install.sh | sh -s - --mirror http://127.0.0.1:8000"
}

// TestSmallest runs ten pods on the smallest box that Skiff is made for.
func TestSmallest(t *testing.T) {
	t.Parallel()
	b := newBox(t, machine.Model{Arch: "arm64", Kernel: machine.CommonKernel, Megabytes: 128})
	b.expectNoOOMKill()
	b.CutPower()
	b.Boot()
	b.awaitWeb()
	b.expectNoOOMKill()
	t.Log(b.Run("grep -E '^(MemTotal|MemAvailable|AnonPages|Slab)' /proc/meminfo"))
}

// TestWithoutMemoryCgroup boots as Raspberry Pi OS does.
func TestWithoutMemoryCgroup(t *testing.T) {
	t.Parallel()
	b := newBox(t, machine.Model{Arch: "arm64", Kernel: machine.CommonKernel, Megabytes: 256, Options: "cgroup_disable=memory"})
	b.Run("{ skiff status || true; } | grep cgroup_enable=memory")
	limited := shellPod(takesMemory)
	limited.Containers[0].Resources.Limits = corev1.ResourceList{corev1.ResourceMemory: resource.MustParse("10Mi")}
	b.endure(&corev1.Pod{Name: "limited", Spec: limited}, isEvicted)
}
