package security

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"skiff/test/e2e/host"
	"skiff/test/image"
)

const (
	diskSize = 512 << 20
	// volumeImage is host.BoxImage with a VOLUME at /var.
	volumeImage  = "skiff.test/volume:v1"
	asRestricted = `{"runAsUser":1000,"runAsNonRoot":true,"allowPrivilegeEscalation":false,"capabilities":{"drop":["ALL"]},"seccompProfile":{"type":"RuntimeDefault"}}`
	asRoot       = `{}`
)

// startOnDisk starts a server on a small ext4, with a pod of the bystander that uses more disk than it has requested.
func startOnDisk(t *testing.T) *small {
	t.Helper()
	s := startSmallOn(t, host.Config{DiskSize: diskSize, FileSystem: "ext4"}, "--eviction-pressure-transition-period", "1s")
	s.Import(host.WriteVariant(t, s.Dir, image.Image{Name: volumeImage, Volumes: []string{"/var"}}))
	s.claim("bystander")
	s.runScript("bystander", "app", asRoot, "dd if=/dev/zero of=/cache/file bs=1M count=30; for i in $(seq 200); do touch /cache/$i; done; echo photo > /data/photo")
	s.Kubectl("-n", "bystander", "wait", "--for=condition=Ready", "pod/app", "--timeout=120s")
	return s
}

// claim creates the claim "data" with 1Mi.
func (s *small) claim(namespace string) {
	s.t.Helper()
	create(s.t, s.Host, `{"apiVersion":"v1","kind":"PersistentVolumeClaim","metadata":{"name":"data"},
		"spec":{"accessModes":["ReadWriteOnce"],"resources":{"requests":{"storage":"1Mi"}}}}`, "-n", namespace)
}

// runScript creates a pod that has this claim at /data and an emptyDir at /cache, and stays after its script.
func (s *small) runScript(namespace, name, securityContext, script string) {
	s.t.Helper()
	create(s.t, s.Host, fmt.Sprintf(`{"apiVersion":"v1","kind":"Pod","metadata":{"name":%q},"spec":{"terminationGracePeriodSeconds":1,
		"volumes":[{"name":"data","persistentVolumeClaim":{"claimName":"data"}},{"name":"cache","emptyDir":{}}],
		"containers":[{"name":"main","image":%q,"command":["sh","-c",%q],"securityContext":%s,
			"volumeMounts":[{"name":"data","mountPath":"/data"},{"name":"cache","mountPath":"/cache"}]}]}}`, name, volumeImage, script+"; sleep 3600", securityContext), "-n", namespace)
}

// awaitOutput waits until the output of a command has a text.
func (s *small) awaitOutput(t *testing.T, text, command string, args ...string) {
	t.Helper()
	eventually(t, fmt.Sprintf("%s %q prints %q", command, args, text), func() error {
		if r := s.Run(command, args...); !strings.Contains(r.Stdout, text) {
			return fmt.Errorf("%s%s", r.Stdout, r.Stderr)
		}
		return nil
	})
}

func (s *small) awaitEviction(t *testing.T, message string) {
	t.Helper()
	s.awaitOutput(t, "Failed Evicted The node was low on resource: "+message, "kubectl", "-n", "mallory", "get", "pod", "hog", "-o", "jsonpath={.status.phase} {.status.reason} {.status.message}")
}

func (s *small) wantBystanderUnharmed(t *testing.T) {
	t.Helper()
	if got := s.Kubectl("-n", "bystander", "get", "pod", "app", "-o", "jsonpath={.status.phase} {.status.containerStatuses[0].restartCount}"); got != "Running 0" {
		t.Errorf("the bystander's pod and its restarts: %s", got)
	}
}

func (s *small) awaitFreeSpace(t *testing.T) {
	t.Helper()
	await(t, "the disk is mostly free", func() bool {
		var disk unix.Statfs_t
		return unix.Statfs(s.DataDir, &disk) == nil && int64(disk.Bfree)*int64(disk.Bsize) > diskSize/4 && disk.Ffree > disk.Files/2
	})
}

// takeRest adds all blocks that are still free to mallory's volume, as a faster pod of root would have done.
func (s *small) takeRest(t *testing.T) {
	t.Helper()
	dirs, _ := filepath.Glob(filepath.Join(s.DataDir, "volumes/mallory_*"))
	f, err := os.OpenFile(filepath.Join(dirs[0], "zeros"), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for block := make([]byte, 4096); err == nil; {
		_, err = f.Write(block)
	}
}

// TestVolumeFillsDisk follows a restricted pod with a claim of 1Mi from filling the store's disk to getting the space back.
func TestVolumeFillsDisk(t *testing.T) {
	t.Parallel()
	s := startOnDisk(t)
	s.claim("mallory")
	s.during("the pod is stopped", func(t *testing.T) {
		s.runScript("mallory", "hog", asRestricted, "while true; do dd if=/dev/zero bs=64k >> /data/zeros 2>/dev/null; sleep 0.1; done")
		s.awaitEviction(t, "ephemeral-storage. The volume of PVC data uses")
		s.awaitOutput(t, "mallory/data exceeded its size", "skiff", "status")
	})
	s.during("objects use up the reserve", func(t *testing.T) {
		maps := kubernetes.NewForConfigOrDie(s.mallory).CoreV1().ConfigMaps("mallory")
		large := &corev1.ConfigMap{Name: "large"}
		if _, err := maps.Create(t.Context(), large, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
		for i := range 150 { // more than all journals hold
			s.takeRest(t)
			large.Data = map[string]string{"value": strings.Repeat(fmt.Sprint(i%10), 128<<10)}
			if _, err := maps.Update(t.Context(), large, metav1.UpdateOptions{}); err != nil {
				t.Fatalf("change %d: %v", i, err)
			}
		}
		var err error
		for i := 0; err == nil && i < 1000; i++ {
			_, err = maps.Create(t.Context(), &corev1.ConfigMap{GenerateName: "more-", Data: map[string]string{"value": strings.Repeat("x", 1000)}}, metav1.CreateOptions{})
		}
		if err == nil || !strings.Contains(err.Error(), "namespace mallory has used up its share") {
			t.Errorf("adding objects: %v", err)
		}
	})
	s.during("deleting and purging frees the space", func(t *testing.T) {
		s.Kubectl("-n", "mallory", "delete", "pod/hog", "pvc/data", "--timeout=60s")
		s.awaitOutput(t, "mallory/data", "skiff", "volume", "list", "--deleted")
		if files, _ := filepath.Glob(filepath.Join(s.DataDir, "volumes/.skiff-trash/mallory_*/zeros")); len(files) != 1 {
			t.Errorf("in the trash: %q", files)
		}
		s.awaitOutput(t, "skiff volume purge", "skiff", "status")
		s.Kubectl("delete", "namespace", "mallory", "--timeout=60s")
		s.Skiff("volume", "purge", "--all", "--yes")
		s.awaitFreeSpace(t)
		s.Kubectl("create", "configmap", "large", "--from-literal=value="+strings.Repeat("x", 100<<10))
	})
	s.wantBystanderUnharmed(t)
}

// TestPodsFillDisk fills the disk in other ways, as root.
func TestPodsFillDisk(t *testing.T) {
	t.Parallel()
	const inVolume = "ephemeral-storage. The volume of PVC data uses"
	for _, c := range []struct{ name, script, message string }{
		{"empty files", "cd /data; seq 100000 | xargs touch 2>/dev/null", "inodes. The volume of PVC data has"},
		{"a deleted file", "exec 3>/data/file; rm /data/file; dd if=/dev/zero bs=1M >&3", inVolume},
		{"fallocate in the writable layer", "i=0; while fallocate -l 4M /tmp/$i; do i=$((i+1)); done", "ephemeral-storage. Threshold"},
		{"the image's VOLUME", "dd if=/dev/zero of=/var/file bs=1M", "ephemeral-storage. Threshold"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := startOnDisk(t)
			s.claim("mallory")
			s.during("the pod is stopped", func(t *testing.T) {
				s.runScript("mallory", "hog", asRoot, c.script)
				s.awaitEviction(t, c.message)
			})
			if c.name == "empty files" {
				s.wantReplacementHeld(t)
			}
			s.awaitFreeSpace(t)
			s.wantBystanderUnharmed(t)
		})
	}
}

// wantReplacementHeld removes most files of a volume that has filled the disk. A new pod only starts when the rest fits the claim.
func (s *small) wantReplacementHeld(t *testing.T) {
	t.Helper()
	files, _ := filepath.Glob(filepath.Join(s.DataDir, "volumes/mallory_*/*"))
	for _, file := range files[1000:] {
		if err := unix.Unlink(file); err != nil {
			t.Fatal(err)
		}
	}
	s.Kubectl("wait", "--for=condition=DiskPressure=false", "node/box", "--timeout=60s")
	s.runScript("mallory", "replacement", asRoot, "true")
	s.awaitOutput(t, "expand the PVC, or delete it", "kubectl", "-n", "mallory", "events", "--for", "pod/replacement")
	s.Kubectl("-n", "mallory", "patch", "pvc", "data", "-p", `{"spec":{"resources":{"requests":{"storage":"10Mi"}}}}`)
	s.Kubectl("-n", "mallory", "wait", "--for=condition=Ready", "pod/replacement", "--timeout=120s")
}
