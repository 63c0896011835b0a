package localvolume

import (
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"skiff/internal/protocol/volumeapi"
)

// TestMeasureWhileErasing checks that a volume counts until its space is free. Otherwise, pods are evicted for it.
func TestMeasureWhileErasing(t *testing.T) {
	n := newNode(t, Options{})
	path := n.create(volumeapi.Request{Name: name, Size: 1 << 20}, 3<<20)
	n.stop() // a sweep would finish the job
	n.stop = func() {}
	must(t, place{directory(n.dir), name}.condemn(path))
	all := n.Measure(t.Context(), func(string) bool { return true })
	if len(all) != 1 || !all[0].Trashed || all[0].Used.Bytes < 3<<20 || all[0].Namespace != "" {
		t.Errorf("measured %+v, want 3 MiB of a deleted volume in no namespace", all)
	}
}

func TestHold(t *testing.T) {
	n := newNode(t, Options{})
	claim := &corev1.PersistentVolumeClaim{Namespace: "shop", Name: "data"}
	claim.Spec.Resources.Requests = corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Mi")}
	path := n.create(volumeapi.Request{Name: name, Size: 1 << 20, Record: volumeapi.RecordOf(claim, nil)}, 3<<20)
	n.create(volumeapi.Request{Name: nameOf("shop", 2), Parent: n.other, Record: volumeapi.RecordOf(claim, nil)}, 1)
	must(t, n.CheckHeld(t.Context(), path, 1<<20))
	all := n.Measure(t.Context(), func(dir string) bool { return dir == n.dir })
	if len(all) != 1 || all[0].Excess() != "uses 3.0 MiB, although the PVC requests 1.0 MiB" {
		t.Fatalf("measured: %+v", all)
	}
	n.Hold(all[0])
	isReported := func() bool {
		return slices.ContainsFunc(n.inventory().Problems, func(p volumeapi.Problem) bool { return strings.Contains(p.What, "shop/data exceeded its size") })
	}
	if err := n.CheckHeld(t.Context(), path, 2<<20); err == nil || !isReported() || !exists(path+"/photo") {
		t.Errorf("a claim that is still too small: %v, %+v", err, n.inventory())
	}
	if _, err := n.ensure(volumeapi.Request{Name: nameOf("shop", 3), Source: path}); err == nil || !strings.Contains(err.Error(), "not copied") {
		t.Errorf("a copy: %v", err)
	}
	must(t, n.CheckHeld(t.Context(), path, 4<<20))
	if isReported() {
		t.Errorf("after the claim has grown: %+v", n.inventory())
	}
}

// TestDeletedVolumesGrow checks that volumes count for the trash's limit with what they have now, also if a pod keeps
// them out of the trash.
func TestDeletedVolumesGrow(t *testing.T) {
	const quota = 1 << 20
	request := func(i int) volumeapi.Request { return volumeapi.Request{Name: nameOf("shop", i), Quota: quota} }
	for how, hide := range map[string]func(n *node, path string){
		"a pod keeps the volume": func(n *node, path string) {
			n.mu.Lock()
			n.inUse[path] = true
			n.mu.Unlock()
			wantError(n.t, "delete", n.delete(path), volumeapi.StatusBusy, "still uses")
		},
		"a pod keeps a descriptor": func(n *node, path string) { must(n.t, n.delete(path)) },
	} {
		t.Run(how, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t, Options{})
				var file *os.File
				for i := range 2 {
					path := n.create(request(i), 1)
					f, err := os.OpenFile(path+"/photo", os.O_WRONLY, 0)
					must(t, err)
					defer f.Close()
					file = f
					hide(n, path)
					pass(recountPeriod)
				}
				_, err := file.Write(make([]byte, 2*quota))
				must(t, err)
				n.create(request(2), 1)
				synctest.Wait()
				_, err = n.ensure(request(3))
				wantError(t, "a further volume", err, volumeapi.StatusTrashFull, "more than its quota")
			})
		})
	}
}
