package eviction

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"skiff/agent/kubelet/localvolume"
	"skiff/internal/files/diskusage"
)

// Measure does not find the volumes named "purged", which are erased at that moment.
func (w *world) Measure(context.Context) []localvolume.Usage {
	w.volumes = slices.DeleteFunc(w.volumes, func(v localvolume.Usage) bool { return v.Claim == "purged" })
	return slices.Clone(w.volumes)
}

func (w *world) Users(path string) []types.UID { return []types.UID{types.UID(filepath.Base(path))} }
func (w *world) Hold(v localvolume.Usage)      { w.logf("hold %s", v.Claim) }

// claim adds a volume, which the pod with the same name uses, if there is one.
func (w *world) claim(namespace, name string, size int64, used diskusage.Usage) {
	w.volumes = append(w.volumes, localvolume.Usage{
		Namespace: namespace, Claim: name, Path: "/volumes/" + name, Used: used, Claimed: diskusage.Usage{Bytes: size, Inodes: size/4096 + 64},
	})
}

// freeLate keeps the blocks of deleted files in use for a while, as file systems do.
func (w *world) freeLate(bytes int64, after time.Duration) {
	w.disk -= bytes
	time.AfterFunc(after, func() { w.disk += bytes })
}

// TestWhoFillsTheDisk has 8 GiB and 90,000 inodes for pods and volumes, and a bystander that exceeds its request.
func TestWhoFillsTheDisk(t *testing.T) {
	bytes := func(n int64) diskusage.Usage { return diskusage.Usage{Bytes: n} }
	for _, c := range []struct {
		name string
		act  func(w *world)
		want string
	}{
		{"a volume beyond its claim", func(w *world) {
			w.add("dd", 1000, "", fakePod{})
			w.claim("mallory", "dd", mib, bytes(7*gib))
		}, "evict dd, hold dd"},
		{"empty files", func(w *world) {
			w.add("touch", 0, "", fakePod{})
			w.claim("mallory", "touch", mib, diskusage.Usage{Inodes: 88000})
		}, "evict touch, hold touch"},
		{"deleted files that are still open", func(w *world) {
			w.add("open", 0, "", fakePod{deleted: bytes(7 * gib)})
			w.claim("mallory", "open", mib, bytes(0))
		}, "evict open, hold open"},
		{"many volumes, each a little too large", func(w *world) {
			w.disk, w.pods[0].volume.Bytes = 700*mib, 100*mib
			for i := range 3 {
				w.add(fmt.Sprint("p", i), 0, "", fakePod{})
				w.claim("mallory", fmt.Sprint("p", i), mib, bytes(40*mib))
			}
		}, "evict p0, evict p1, evict p2, hold p0, hold p1, hold p2"},
		{"a volume without a pod", func(w *world) { w.claim("mallory", "job", mib, bytes(7*gib)) }, "hold job"},
		{"a volume in the trash", func(w *world) {
			w.claim("mallory", "old", mib, bytes(7*gib))
			w.volumes[1].Trashed = true
		}, ""},
		{"a volume that is erased during the measurement", func(w *world) { w.claim("mallory", "purged", mib, bytes(7*gib)) }, ""},
		{"a purged volume whose blocks are freed late", func(w *world) {
			w.claim("mallory", "old", mib, bytes(7*gib))
			w.volumes[1].Trashed = true
			sleep(time.Minute)
			w.volumes = w.volumes[:1]
			w.freeLate(7*gib, time.Minute)
		}, ""},
		{"files that are removed from a volume in steps, and freed late", func(w *world) {
			w.claim("mallory", "job", mib, bytes(7*gib))
			sleep(time.Minute)
			for range 7 {
				w.volumes[1].Used.Bytes -= gib
				w.freeLate(gib, 100*time.Second)
				sleep(11 * time.Second)
			}
		}, "hold job"},
		{"a deleted volume within its claim, freed late", func(w *world) {
			w.pods[0].volume.Bytes = 100 * mib
			w.claim("photos", "large", 100*gib, bytes(8*gib-120*mib))
			sleep(time.Minute)
			w.volumes = w.volumes[:1]
			w.freeLate(8*gib-120*mib, time.Minute)
		}, ""},
		{"a volume that is missed while it moves to the trash", func(w *world) {
			w.claim("mallory", "old", mib, bytes(7*gib))
			w.volumes[1].Trashed = true
			sleep(time.Minute)
			all := w.volumes
			w.volumes, w.disk = all[:1], w.disk-7*gib
			sleep(11 * time.Second)
			w.volumes, w.disk = all, w.disk+7*gib
		}, ""},
		{"space that does not come back", func(w *world) {
			w.claim("mallory", "job", mib, bytes(7*gib))
			sleep(time.Minute)
			w.volumes, w.disk = w.volumes[:1], w.disk-7*gib
		}, "evict bystander, hold job"},
		{"a pod that takes the space of a purged volume", func(w *world) {
			w.claim("mallory", "job", mib, bytes(7*gib))
			w.add("late", 0, "", fakePod{layer: bytes(2 * mib)})
			sleep(time.Minute)
			w.volumes, w.pods[1].layer.Bytes = w.volumes[:1], 7*gib
			sleep(15 * time.Second)
			w.pods = w.pods[:1]
		}, "evict late, hold job"},
		{"a descriptor of a volume in the trash", func(w *world) {
			w.add("heir", 10, "", fakePod{passed: bytes(7 * gib)})
			w.claim("mallory", "old", mib, bytes(7*gib))
			w.volumes[1].Trashed = true
		}, "evict heir"},
		{"a critical pod", func(w *world) {
			w.add("system", 2_000_000_000, "", fakePod{})
			w.claim("kube-system", "system", mib, bytes(7*gib))
		}, ""},
		{"a volume within its claim, which evictions cannot make up for", func(w *world) {
			w.pods[0].volume.Bytes = 100 * mib
			w.claim("photos", "large", 100*gib, bytes(8*gib-120*mib))
		}, ""},
		{"a large pod next to a volume that exceeds its claim", func(w *world) {
			w.add("photos", 0, "", fakePod{})
			w.claim("photos", "photos", gib, bytes(4*gib))
			w.add("hog", 10, "", fakePod{layer: bytes(3 * gib)})
		}, "evict hog"},
		{"a layer that is removed late", func(w *world) {
			w.add("hog", 0, "", fakePod{layer: bytes(7 * gib), lingers: 10200 * time.Millisecond})
		}, "evict hog"},
		{"a layer that is removed slowly", func(w *world) {
			w.add("hog", 0, "", fakePod{layer: bytes(7 * gib), lingers: 50 * time.Second})
		}, "evict hog"},
		{"a pod that takes what a volume has left", func(w *world) {
			w.claim("mallory", "job", mib, bytes(7*gib))
			w.add("late", 10, "", fakePod{layer: bytes(2 * mib)})
			sleep(time.Minute)
			w.pods[1].layer.Bytes = 200 * mib
		}, "evict late, hold job"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var got []string
			for _, line := range run(t, Config{Hard: DefaultHard()}, func(w *world) {
				w.add("bystander", 0, "", fakePod{volume: diskusage.Usage{Bytes: 600 * mib, Inodes: 1000}})
				w.claim("bystander", "bystander", mib, bytes(10*mib))
				c.act(w)
				sleep(5 * time.Minute)
			}) {
				if words := strings.Fields(line); words[0] == "evict" || words[0] == "hold" {
					got = append(got, words[0]+" "+words[1])
				}
			}
			slices.Sort(got)
			if got := strings.Join(slices.Compact(got), ", "); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
