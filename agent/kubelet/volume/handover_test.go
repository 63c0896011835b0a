package volume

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
)

// database is a node with one local volume, in which a program wants a private directory.
type database struct {
	*Manager
	t      *testing.T
	dir    string
	events []string
}

func newDatabase(t *testing.T) *database {
	d := &database{t: t, dir: t.TempDir()}
	d.check(os.Mkdir(d.dir+"/data", 0o700))
	d.Manager = New(Config{
		PodsDir: t.TempDir(), Claims: localDirectory(d.dir), Mounter: noMounts{}, Log: slog.New(slog.DiscardHandler),
		Node: &container.Node{Warn: func(_ *corev1.Pod, reason, message string) { d.events = append(d.events, reason+": "+message) }},
	})
	return d
}

// noMounts leaves out the mount in the pod's directory, which containers do not use.
type noMounts struct{ HostMounter }

func (noMounts) Mount(_, _, _ string, _ uintptr, _ string) error { return nil }

type localDirectory string

func (localDirectory) Claim(context.Context, string, string) (*corev1.PersistentVolumeClaim, error) {
	return &corev1.PersistentVolumeClaim{Spec: corev1.PersistentVolumeClaimSpec{VolumeName: "pv"}, Status: corev1.PersistentVolumeClaimStatus{Phase: corev1.ClaimBound}}, nil
}

func (l localDirectory) Volume(_ context.Context, name string) (*corev1.PersistentVolume, error) {
	pv := &corev1.PersistentVolume{}
	pv.Name, pv.Spec.ClaimRef, pv.Spec.Local = name, &corev1.ObjectReference{}, &corev1.LocalVolumeSource{Path: string(l)}
	return pv, nil
}

func (d *database) check(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

func groupPod(uid string) *corev1.Pod {
	pod := &corev1.Pod{Spec: corev1.PodSpec{
		SecurityContext: &corev1.PodSecurityContext{FSGroup: new(int64(os.Getgid()))},
		Containers:      []corev1.Container{{Name: "main", VolumeMounts: []corev1.VolumeMount{{Name: "v"}}}},
		Volumes:         []corev1.Volume{{Name: "v", PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{}}},
	}}
	pod.UID = types.UID(uid)
	return pod
}

// changes sets up a pod's volume, and reports whether that has changed the private directory.
func (d *database) changes(pod *corev1.Pod) bool {
	d.t.Helper()
	d.check(os.Chmod(d.dir+"/data", 0o700))
	_, err := d.SetUp(d.t.Context(), pod, nil)
	d.check(err)
	info, err := os.Stat(d.dir + "/data")
	d.check(err)
	return info.Mode().Perm() != 0o700
}

// TestWhenGroupChanges runs steps. A name sets up this pod, which must change the files if "!" follows it.
func TestWhenGroupChanges(t *testing.T) {
	for name, steps := range map[string]string{
		"restart":                     "a! a restart a",
		"second pod":                  "a! b end:a c",
		"second pod after a restart":  "a! restart b a",
		"one after the other":         "a! end:a b!",
		"reboot":                      "a! b reboot b! a",
		"reboot of a started pod":     "a! started end:a reboot started!",
		"started by an older version": "started b",
		"read-only":                   "reader a end:reader end:a b!",
		"without a group":             "plain a",
		"OnRootMismatch":              "lazy! end:lazy lazy",
	} {
		t.Run(name, func(t *testing.T) {
			d := newDatabase(t)
			for step := range strings.FieldsSeq(steps) {
				uid, want := strings.CutSuffix(step, "!")
				pod := groupPod(uid)
				switch uid {
				case "started":
					pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "main", ContainerID: "containerd://1"}}
				case "reader":
					pod.Spec.Volumes[0].PersistentVolumeClaim.ReadOnly = true
				case "plain":
					pod.Spec.SecurityContext = nil
				case "lazy":
					pod.Spec.SecurityContext.FSGroupChangePolicy = new(corev1.FSGroupChangeOnRootMismatch)
				case "reboot":
					links, _ := filepath.Glob(filepath.Join(d.cfg.PodsDir, "*", mountedDir, "*"))
					for _, link := range links {
						d.check(replaceLink("earlier:"+d.dir, link))
					}
					fallthrough
				case "restart":
					d.Manager = New(d.cfg)
					continue
				}
				if ended, ok := strings.CutPrefix(step, "end:"); ok {
					d.check(d.TearDown(t.Context(), types.UID(ended)))
				} else if got := d.changes(pod); got != want {
					t.Fatalf("%s: changed: %v", step, got)
				}
			}
			if len(d.events) > 0 {
				t.Errorf("events: %q", d.events)
			}
		})
	}
}

func TestSecondGroup(t *testing.T) {
	d, other := newDatabase(t), groupPod("b")
	*other.Spec.SecurityContext.FSGroup++
	if !d.changes(groupPod("a")) || d.changes(other) {
		t.Error("only the first pod must change the files")
	}
	want := fmt.Sprintf("AlreadyMountedVolume: The requested fsGroup is %d, but the volume pv has GID %d. The volume may not be shareable.", os.Getgid()+1, os.Getgid())
	if !slices.Equal(d.events, []string{want}) {
		t.Errorf("events: %q", d.events)
	}
}

// TestLongChange holds the volume's lock, as a long change does. It has no time limit, but the pod can be deleted.
func TestLongChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDatabase(t)
		unlock, err := d.handovers.Lock(t.Context(), d.dir)
		d.check(err)
		time.AfterFunc(time.Hour, unlock)
		deleted, cancel := context.WithCancel(t.Context())
		time.AfterFunc(10*time.Minute, cancel)
		if _, err := d.SetUp(deleted, groupPod("a"), nil); !errors.Is(err, context.Canceled) {
			t.Errorf("a deleted pod: %v", err)
		}
		d.check(d.TearDown(t.Context(), "a"))
		if !d.changes(groupPod("b")) {
			t.Error("the files were not changed")
		}
	})
}

func TestProgressEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, o, done := newDatabase(t), newOwnership(1, false), make(chan error)
		o.visited.Store(7)
		time.AfterFunc(3*time.Minute, func() { close(done) })
		d.check(d.awaitChange(&Source{Dir: d.cfg.PodsDir + "/a/volumes/pv"}, o, done))
		const start = "VolumePermissionChangeInProgress: Setting volume ownership for a/volumes/pv"
		if len(d.events) != 3 || !strings.HasPrefix(d.events[0], start+" is taking longer than expected") || d.events[2] != start+", processed 7 files." {
			t.Errorf("events: %q", d.events)
		}
	})
}
