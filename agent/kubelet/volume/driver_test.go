package volume_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"skiff/agent/kubelet/container"
	"skiff/agent/kubelet/volume"
	"skiff/agent/kubelet/volume/volumetest"
)

// driver is a fake driver for nfs volumes that records its calls.
type driver struct {
	log  []string
	err  error
	hang chan struct{}
}

func (*driver) Name() string                       { return "nfs" }
func (*driver) Supports(s *volume.Source) bool     { return s.Inline != nil && s.Inline.NFS != nil }
func (*driver) ManagesGroup(s *volume.Source) bool { return false }

func (d *driver) SetUp(_ context.Context, s *volume.Source) (container.Volume, error) {
	d.log = append(d.log, "set up "+s.Name)
	err := os.MkdirAll(s.Dir, 0o755)
	if d.hang != nil {
		<-d.hang
	}
	return container.Volume{Path: s.Dir}, errors.Join(d.err, err)
}

func (d *driver) TearDown(_ context.Context, dir string) error {
	d.log = append(d.log, "tear down "+filepath.Base(dir))
	return d.err
}

func withDriver(t *testing.T, d volume.Driver) (*volume.Manager, string) {
	dir := t.TempDir()
	return volume.New(volume.Config{
		PodsDir: dir, Objects: source{}, Claims: claims{}, Mounter: &volumetest.Mounter{}, Drivers: []volume.Driver{d}, Log: slog.New(slog.DiscardHandler),
	}), dir
}

const nfsPod = `{containers: [{name: main}], volumes: [{name: v, nfs: {server: s, path: /p}}]}`

func TestDriver(t *testing.T) {
	d := &driver{err: errors.New("no route")}
	m, dir := withDriver(t, d)
	pod := podOf(t, nfsPod)
	_, err := m.SetUp(t.Context(), pod, nil)
	if want := `MountVolume.SetUp failed for volume "v" : no route`; err == nil || err.Error() != want {
		t.Errorf("failed mount: %v, want %s", err, want)
	}
	d.err = nil
	for range 2 {
		if _, err := m.SetUp(t.Context(), pod, nil); err != nil {
			t.Fatal(err)
		}
	}
	if v, err := m.Volume(pod, "v"); err != nil || v.Path != filepath.Join(dir, "u1/volumes/kubernetes.io~nfs/v") {
		t.Errorf("volume: %+v, %v", v, err)
	}
	d.err = errors.New("busy")
	if err := m.TearDown(t.Context(), pod.UID); err == nil || !strings.Contains(err.Error(), "busy") {
		t.Errorf("failed unmount: %v", err)
	}
	d.err = nil
	if err := m.TearDown(t.Context(), pod.UID); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(filepath.Join(dir, "u1")); !os.IsNotExist(err) {
		t.Errorf("the pod's directory remains: %v", err)
	}
	if want := []string{"set up v", "set up v", "tear down v", "tear down v"}; !slices.Equal(d.log, want) {
		t.Errorf("calls %q, want %q", d.log, want)
	}
}

// A mount that hangs must not block the pod, and must not be tried again while it hangs.
func TestDriverHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &driver{hang: make(chan struct{})}
		m, _ := withDriver(t, d)
		pod := podOf(t, nfsPod)
		for _, want := range []string{"the operation is hung", "has not finished yet"} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if _, err := m.SetUp(ctx, pod, nil); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%v, want %q", err, want)
			}
		}
		close(d.hang)
		synctest.Wait()
		if _, err := m.SetUp(t.Context(), pod, nil); err != nil || len(d.log) != 2 {
			t.Errorf("after it has ended: %v, calls %q", err, d.log)
		}
	})
}

// onlyMounts is a driver that only mounts.
type onlyMounts struct{ *driver }

func (onlyMounts) OnlyMounts() {}

// TestEndWhileMountHangs ends a pod whose volume is still being mounted. Only if the driver does nothing else, the pod
// does not have to wait for it.
func TestEndWhileMountHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &driver{hang: make(chan struct{})}
		for _, one := range []volume.Driver{d, onlyMounts{d}} {
			m, dir := withDriver(t, one)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			pod := podOf(t, nfsPod)
			if _, err := m.SetUp(ctx, pod, nil); err == nil {
				t.Fatal("the mount does not hang")
			}
			err := m.TearDown(t.Context(), pod.UID)
			_, missing := os.Stat(filepath.Join(dir, string(pod.UID)))
			if waits := one == volume.Driver(d); waits != (err != nil) || waits != (missing == nil) {
				t.Errorf("%T: %v; the pod's directory: %v", one, err, missing)
			}
		}
		close(d.hang)
	})
}

// TestManyHang checks that the mounts of one namespace cannot use up the threads of the process.
func TestManyHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &driver{hang: make(chan struct{})}
		m, _ := withDriver(t, d)
		setUp := func(namespace string, n int) error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			pod := podOf(t, nfsPod)
			pod.Namespace, pod.UID = namespace, types.UID(fmt.Sprint(namespace, n))
			_, err := m.SetUp(ctx, pod, nil)
			return err
		}
		var err error
		for i := range 150 {
			err = setUp("a", i)
		}
		if err == nil || !strings.Contains(err.Error(), "100 operations on volumes of namespace a are hung") || len(d.log) != 100 {
			t.Errorf("after %d mounts: %v", len(d.log), err)
		}
		if err := setUp("b", 0); err == nil || len(d.log) != 101 {
			t.Errorf("another namespace: %v", err)
		}
		close(d.hang)
		synctest.Wait()
		if err := setUp("a", 200); err != nil {
			t.Errorf("after they have ended: %v", err)
		}
	})
}

func TestClaimOfAnotherVolume(t *testing.T) {
	c := foreign{}
	m := volume.New(volume.Config{PodsDir: t.TempDir(), Claims: c, Mounter: &volumetest.Mounter{}})
	_, err := m.SetUp(t.Context(), podOf(t, `{containers: [{name: main}], volumes: [{name: v, persistentVolumeClaim: {claimName: bound}}]}`), nil)
	if want := "pv.Spec.ClaimRef.UID other does not point to claim.UID "; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%v, want %q", err, want)
	}
}

func TestVolumeOfAnotherNode(t *testing.T) {
	m := volume.New(volume.Config{
		PodsDir: t.TempDir(), Claims: elsewhere{}, Mounter: &volumetest.Mounter{},
		NodeLabels: func() (map[string]string, error) { return map[string]string{corev1.LabelHostname: "here"}, nil },
	})
	_, err := m.SetUp(t.Context(), podOf(t, `{containers: [{name: main}], volumes: [{name: v, persistentVolumeClaim: {claimName: bound}}]}`), nil)
	if want := "MountVolume.NodeAffinity check failed"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%v, want %q", err, want)
	}
}

// elsewhere returns a volume of another node.
type elsewhere struct{ claims }

func (e elsewhere) Volume(ctx context.Context, name string) (*corev1.PersistentVolume, error) {
	pv, err := e.claims.Volume(ctx, name)
	pv.Spec.NodeAffinity = &corev1.VolumeNodeAffinity{Required: &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{{
		MatchExpressions: []corev1.NodeSelectorRequirement{{Key: corev1.LabelHostname, Operator: corev1.NodeSelectorOpIn, Values: []string{"there"}}},
	}}}}
	return pv, err
}

// foreign returns a volume that belongs to another claim.
type foreign struct{ claims }

func (f foreign) Volume(ctx context.Context, name string) (*corev1.PersistentVolume, error) {
	pv, err := f.claims.Volume(ctx, name)
	pv.Spec.ClaimRef = &corev1.ObjectReference{UID: "other"}
	return pv, err
}

// deviceClaims returns claims for block devices of a CSI driver.
type deviceClaims struct{ claims }

func (d deviceClaims) Claim(ctx context.Context, ns, name string) (*corev1.PersistentVolumeClaim, error) {
	c, err := d.claims.Claim(ctx, ns, name)
	c.Namespace, c.Name = ns, name
	return c, err
}

func (d deviceClaims) Volume(ctx context.Context, name string) (*corev1.PersistentVolume, error) {
	pv, err := d.claims.Volume(ctx, name)
	block := corev1.PersistentVolumeBlock
	pv.Spec.VolumeMode, pv.Spec.PersistentVolumeSource = &block, corev1.PersistentVolumeSource{CSI: &corev1.CSIPersistentVolumeSource{Driver: "d.example.com"}}
	return pv, err
}

// deviceDriver provides a file as a block device.
type deviceDriver struct {
	driver
	file string
}

func (*deviceDriver) Name() string                   { return "csi" }
func (*deviceDriver) Supports(s *volume.Source) bool { return s.IsBlock() }
func (d *deviceDriver) SetUp(context.Context, *volume.Source) (container.Volume, error) {
	return container.Volume{Device: d.file}, nil
}

// TestDeviceMetrics checks what the metrics say about a block device.
func TestDeviceMetrics(t *testing.T) {
	d := &deviceDriver{file: filepath.Join(t.TempDir(), "disk")}
	if err := os.WriteFile(d.file, make([]byte, 4096), 0o600); err != nil {
		t.Fatal(err)
	}
	m := volume.New(volume.Config{PodsDir: t.TempDir(), Claims: deviceClaims{}, Mounter: &volumetest.Mounter{}, Drivers: []volume.Driver{d}, Log: slog.New(slog.DiscardHandler)})
	pod := podOf(t, `{containers: [{name: main, volumeDevices: [{name: v, devicePath: /dev/v}]}], volumes: [{name: v, persistentVolumeClaim: {claimName: bound}}]}`)
	if _, err := m.SetUp(t.Context(), pod, nil); err != nil {
		t.Fatal(err)
	}
	usage := m.Usage(t.Context())[pod.UID]
	if len(usage) != 1 || usage[0].CapacityBytes == nil || *usage[0].CapacityBytes != 4096 || usage[0].UsedBytes != nil || usage[0].PVCRef.Name != "bound" {
		t.Errorf("usage is %+v", usage)
	}
	if got := m.PluginName(pod.UID, &pod.Spec.Volumes[0]); got != "kubernetes.io/csi:d.example.com" {
		t.Errorf("plugin %q", got)
	}
}

// onePodClaims returns claims for a volume that only one pod may use.
type onePodClaims struct{ deviceClaims }

func (o onePodClaims) Volume(ctx context.Context, name string) (*corev1.PersistentVolume, error) {
	pv, err := o.deviceClaims.Volume(ctx, name)
	pv.Name, pv.Spec.AccessModes = name, []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOncePod}
	return pv, err
}

// TestVolumeForOnePod starts a second pod with a volume that only one pod may use.
func TestVolumeForOnePod(t *testing.T) {
	dir := t.TempDir()
	start := func() *volume.Manager {
		return volume.New(volume.Config{PodsDir: dir, Claims: onePodClaims{}, Mounter: &volumetest.Mounter{}, Drivers: []volume.Driver{&deviceDriver{}}, Log: slog.New(slog.DiscardHandler)})
	}
	m := start()
	first := podOf(t, `{containers: [{name: main, volumeDevices: [{name: v, devicePath: /dev/v}]}], volumes: [{name: v, persistentVolumeClaim: {claimName: bound}}]}`)
	second := first.DeepCopy()
	second.UID = "u2"
	if _, err := m.SetUp(t.Context(), first, nil); err != nil {
		t.Fatal(err)
	}
	refused := func(when string) {
		t.Helper()
		_, err := m.SetUp(t.Context(), second, nil)
		if want := `MountVolume.SetUp failed for volume "pv" : volume uses the ReadWriteOncePod access mode and is already in use by another pod`; err == nil || err.Error() != want {
			t.Errorf("%s: %v, want %s", when, err, want)
		}
	}
	refused("while the first pod runs")
	if err := os.MkdirAll(filepath.Join(dir, "u1/volumeDevices/kubernetes.io~csi/pv"), 0o755); err != nil { // as a real driver does
		t.Fatal(err)
	}
	m = start()
	refused("after a restart")
	if err := m.TearDown(t.Context(), first.UID); err != nil {
		t.Fatal(err)
	}
	if _, err := m.SetUp(t.Context(), second, nil); err != nil {
		t.Errorf("after the first pod: %v", err)
	}
}
