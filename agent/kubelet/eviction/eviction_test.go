package eviction

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/types"

	"skiff/agent/kubelet/localvolume"
	"skiff/agent/kubelet/pod"
	"skiff/internal/files/diskusage"
)

const (
	mib = 1 << 20
	gib = 1 << 30
)

// world is a node with 1 GiB of memory and a disk of 10 GiB. What pods use is missing from what is available.
type world struct {
	m *Manager
	// memory, disk, files and threads are what others than pods leave free.
	memory, disk, files, threads int64
	separate                     disks
	pods                         []*fakePod
	// rubbish is what dead containers and unused images occupy.
	deadContainers, unusedImages int64
	volumes                      []localvolume.Usage
	log                          []string
	// stalls is true while processes wait for memory. measured is called when a pod is measured.
	stalls   bool
	measured func()
}

type fakePod struct {
	*corev1.Pod
	memory, cache, threads int64
	layer, volume          diskusage.Usage
	unknown                bool
	// slow pods have more files than can be counted in time.
	slow bool
	// lingers is how long its layer stays after its end.
	lingers time.Duration
	// passed is what it writes through the descriptors of other pods, and deleted what it has deleted in its local volume.
	passed, deleted diskusage.Usage
}

func (w *world) observe(context.Context) observations {
	o := observations{
		MemoryAvailable: {w.memory, gib}, NodeFsAvailable: {w.disk - w.deadContainers - w.unusedImages, 10 * gib}, NodeFsInodesFree: {w.files, 100000}, PIDAvailable: {w.threads, 1000},
	}
	for _, p := range w.pods {
		o.use(MemoryAvailable, p.memory)
		o.use(PIDAvailable, p.threads)
		o.use(NodeFsAvailable, p.layer.Bytes+p.volume.Bytes+p.deleted.Bytes)
		o.use(NodeFsInodesFree, p.layer.Inodes+p.volume.Inodes)
	}
	for _, v := range w.volumes {
		o.use(NodeFsAvailable, v.Used.Bytes)
		o.use(NodeFsInodesFree, v.Used.Inodes)
	}
	if w.stalls {
		o[stalledMemory] = o[MemoryAvailable]
	}
	o[ImageFsAvailable], o[ImageFsInodesFree] = o[NodeFsAvailable], o[NodeFsInodesFree]
	return o
}

func (o observations) use(s Signal, n int64) { o[s] = observation{o[s].available - n, o[s].capacity} }

func (w *world) disks(context.Context) disks { return w.separate }

// logf records a line, unless it only repeats the last ones.
func (w *world) logf(format string, args ...any) {
	line := strings.TrimSpace(fmt.Sprintf(format, args...))
	if !slices.Contains(w.log[max(0, len(w.log)-2):], line) {
		w.log = append(w.log, line)
	}
}

func (w *world) Active() (all []*corev1.Pod) {
	for _, p := range w.pods {
		all = append(all, p.Pod)
	}
	return all
}

func (w *world) find(p *corev1.Pod) *fakePod {
	return w.pods[slices.IndexFunc(w.pods, func(f *fakePod) bool { return f.Pod == p })]
}

func (w *world) MemoryUsage(p *corev1.Pod) (pod.MemoryUsage, bool) {
	f := w.find(p)
	if w.measured != nil {
		w.measured()
	}
	return pod.MemoryUsage{WorkingSet: f.memory, Cache: f.cache, Threads: f.threads, Containers: map[string]int64{"main": f.memory}}, !f.unknown
}

func (w *world) DiskUsage(ctx context.Context, p *corev1.Pod) (pod.DiskUsage, error) {
	if ctx.Err() != nil {
		return pod.DiskUsage{}, ctx.Err()
	}
	f := w.find(p)
	if f.slow {
		<-ctx.Done()
	}
	return pod.DiskUsage{
		Layers: map[string]diskusage.Usage{"main": f.layer}, Volumes: map[string]diskusage.Usage{"cache": f.volume},
		Passed: f.passed, Deleted: map[string]diskusage.Usage{"/volumes/" + p.Name + "/sub": f.deleted},
	}, ctx.Err()
}

func (w *world) Evict(p *corev1.Pod, e pod.Eviction) <-chan struct{} {
	w.logf("evict %s (%ds) %s", p.Name, e.GracePeriod, e.Message)
	done := make(chan struct{})
	time.AfterFunc(time.Duration(e.GracePeriod)*time.Second, func() {
		if f := w.find(p); f.lingers > 0 {
			w.freeLate(f.layer.Bytes, f.lingers)
		}
		w.pods = slices.DeleteFunc(w.pods, func(f *fakePod) bool { return f.Pod == p })
		close(done)
	})
	return done
}

func (w *world) RemoveDeadContainers(context.Context) {
	w.logf("remove dead containers")
	w.deadContainers = 0
}
func (w *world) RemoveUnused(context.Context) { w.logf("remove unused images"); w.unusedImages = 0 }

// add adds a pod with a request for memory or, with a negative sign, none.
func (w *world) add(name string, priority int32, request string, p fakePod) {
	c := corev1.Container{Name: "main"}
	if request != "" {
		c.Resources.Requests = corev1.ResourceList{corev1.ResourceMemory: resource.MustParse(request), corev1.ResourceEphemeralStorage: resource.MustParse(request)}
	}
	p.Pod = &corev1.Pod{Name: name, UID: types.UID(name), Spec: corev1.PodSpec{
		Priority: &priority, TerminationGracePeriodSeconds: new(int64(20)), Containers: []corev1.Container{c},
	}}
	w.pods = append(w.pods, &p)
}

// run runs a manager in virtual time, and returns what has happened.
func run(t *testing.T, cfg Config, act func(w *world)) []string {
	var log []string
	synctest.Test(t, func(t *testing.T) {
		w := &world{memory: gib, disk: 8 * gib, files: 90000, threads: 900}
		if cfg.PressureTransitionPeriod == 0 {
			cfg.PressureTransitionPeriod = 5 * time.Minute
		}
		w.m = New(cfg, Deps{Pods: w, Volumes: w, Images: w, Node: w, Log: slog.New(slog.DiscardHandler),
			Changed: func() { w.logf("conditions %v", w.m.Conditions()) },
			Event:   func(reason, message string) { w.logf("%s: %s", reason, message) },
		})
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() { defer close(ended); _ = w.m.Run(ctx) }()
		synctest.Wait()
		act(w)
		cancel()
		<-ended
		log = w.log
	})
	return log
}

func sleep(d time.Duration) { time.Sleep(d); synctest.Wait() }

func TestEvictions(t *testing.T) {
	hard := Config{Hard: DefaultHard()}
	for _, c := range []struct {
		name string
		cfg  Config
		act  func(w *world)
		want []string
	}{
		{"enough of everything", hard, func(w *world) { w.add("a", 0, "", fakePod{memory: 100 * mib}); sleep(time.Hour) }, nil},
		{"memory, in upstream's order", hard, func(w *world) {
			w.add("modest", 0, "300Mi", fakePod{memory: 250 * mib})
			w.add("important", 10, "", fakePod{memory: 300 * mib})
			w.add("small", 0, "", fakePod{memory: 100 * mib})
			w.add("large", 0, "100Mi", fakePod{memory: 260 * mib})
			w.add("critical", 2_000_000_000, "", fakePod{memory: 100 * mib})
			sleep(time.Minute)
		}, []string{
			"conditions [MemoryPressure]", "EvictionThresholdMet: Attempting to reclaim memory: less than 52428Ki are available",
			"evict large (1s) The node was low on resource: memory. Threshold quantity: 52428Ki, available: 14Mi. Container main was using 260Mi, request is 100Mi, has larger consumption of memory.",
		}},
		{"memory: pods that hold next to none stay", hard, func(w *world) {
			w.add("tiny", 0, "", fakePod{memory: mib})
			w.memory -= 100 * mib
			w.add("culprit", 10, "", fakePod{memory: 900 * mib})
			sleep(time.Minute)
		}, []string{
			"conditions [MemoryPressure]", "EvictionThresholdMet: Attempting to reclaim memory: less than 52428Ki are available",
			"evict culprit (1s) The node was low on resource: memory. Threshold quantity: 52428Ki, available: 23Mi. Container main was using 900Mi, request is 0, has larger consumption of memory.",
		}},
		{"memory: the kernel is faster", hard, func(w *world) {
			w.add("culprit", 0, "", fakePod{memory: 900 * mib})
			w.add("innocent", 0, "", fakePod{memory: 100 * mib})
			w.measured = func() { w.pods[0].memory = 0 }
			sleep(time.Minute)
		}, []string{"conditions [MemoryPressure]", "EvictionThresholdMet: Attempting to reclaim memory: less than 52428Ki are available"}},
		{"stalls: only with little memory and a culprit, and then at once", hard, func(w *world) {
			w.stalls = true
			w.add("a", 0, "", fakePod{memory: 100 * mib})
			sleep(time.Minute)
			w.pods[0].memory = 10 * mib
			w.add("honest", 0, "800Mi", fakePod{memory: 900 * mib, cache: 100 * mib})
			sleep(time.Minute)
			w.logf("later")
			w.pods[0].memory = 20 * mib
			w.m.CheckNow()
			sleep(time.Millisecond)
		}, []string{
			"later", "conditions [MemoryPressure]", "EvictionThresholdMet: Attempting to reclaim memory: less than 128Mi are available",
			"evict a (1s) The node was low on resource: memory. Threshold quantity: 128Mi, available: 104Mi. Container main was using 20Mi, request is 0, has larger consumption of memory.",
		}},
		{"the condition lasts for the transition period", hard, func(w *world) {
			w.memory = 20 * mib
			sleep(15 * time.Second)
			w.memory = gib
			sleep(4 * time.Minute)
			w.logf("later")
			sleep(2 * time.Minute)
		}, []string{"conditions [MemoryPressure]", "EvictionThresholdMet: Attempting to reclaim memory: less than 52428Ki are available", "later", "conditions []"}},
		{"disk: rubbish first", hard, func(w *world) {
			w.add("a", 0, "", fakePod{layer: diskusage.Usage{Bytes: gib}})
			w.disk, w.unusedImages = 2*gib, gib
			sleep(time.Minute)
		}, []string{"conditions [DiskPressure]", "EvictionThresholdMet: Attempting to reclaim ephemeral-storage: less than 512Mi are available", "remove dead containers", "remove unused images"}},
		{"disk: pods that use it, and no others", hard, func(w *world) {
			w.add("idle", 0, "", fakePod{layer: diskusage.Usage{Bytes: 4096}})
			w.add("writer", 5, "", fakePod{volume: diskusage.Usage{Bytes: 300 * mib}})
			w.disk = 700 * mib
			sleep(time.Minute)
			w.disk = 0
			sleep(time.Minute)
		}, []string{
			"conditions [DiskPressure]", "EvictionThresholdMet: Attempting to reclaim ephemeral-storage: less than 512Mi are available", "remove dead containers", "remove unused images",
			"evict writer (1s) The node was low on resource: ephemeral-storage. Threshold quantity: 512Mi, available: 409596Ki.",
			"EvictionThresholdMet: Attempting to reclaim ephemeral-storage: less than 512Mi are available", "remove dead containers", "remove unused images",
		}},
		{"disk: the end of a search does not make other pods suspects", hard, func(w *world) {
			for _, name := range []string{"a", "b", "c", "d", "e", "f", "g"} {
				w.add(name, 5, "1Gi", fakePod{volume: diskusage.Usage{Bytes: 100 * mib}, slow: true})
			}
			w.add("innocent", 0, "", fakePod{})
			w.disk = 1200 * mib
			sleep(2 * time.Minute)
		}, []string{
			"conditions [DiskPressure]", "EvictionThresholdMet: Attempting to reclaim ephemeral-storage: less than 512Mi are available", "remove dead containers", "remove unused images",
			"evict a (1s) The node was low on resource: ephemeral-storage. Threshold quantity: 512Mi, available: 500Mi.",
		}},
		{"disk: what else runs out is noticed after a long search", hard, func(w *world) {
			w.add("files", 0, "", fakePod{slow: true})
			w.disk = 0
			sleep(time.Minute)
			w.add("memory", 0, "", fakePod{memory: gib})
			sleep(time.Minute)
		}, []string{
			"conditions [DiskPressure]", "EvictionThresholdMet: Attempting to reclaim ephemeral-storage: less than 512Mi are available", "remove dead containers", "remove unused images", "conditions [DiskPressure MemoryPressure]",
			"evict memory (1s) The node was low on resource: memory. Threshold quantity: 52428Ki, available: 0. Container main was using 1Gi, request is 0, has larger consumption of memory.",
		}},
		{"disk: another resource's minimum reclaim does not matter", Config{Hard: DefaultHard(), MinimumReclaim: Thresholds{MemoryAvailable: {Quantity: gib}}}, func(w *world) {
			w.add("a", 0, "", fakePod{layer: diskusage.Usage{Bytes: gib}})
			w.disk, w.unusedImages = 2*gib, gib
			sleep(time.Minute)
		}, []string{"conditions [DiskPressure]", "EvictionThresholdMet: Attempting to reclaim ephemeral-storage: less than 512Mi are available", "remove dead containers", "remove unused images"}},
		{"a threshold that is turned off", Config{Hard: Thresholds{MemoryAvailable: {}}}, func(w *world) { w.memory = -1; sleep(time.Minute) }, nil},
		{"a hard threshold is met while a pod takes its time", Config{
			Hard: DefaultHard(), Soft: Thresholds{MemoryAvailable: {Quantity: 500 * mib}}, GracePeriods: map[Signal]time.Duration{MemoryAvailable: time.Minute}, MaxPodGracePeriod: -1,
		}, func(w *world) {
			w.add("a", 0, "", fakePod{memory: 600 * mib})
			w.pods[0].Spec.TerminationGracePeriodSeconds = new(int64(3600))
			sleep(2 * time.Minute)
			w.pods[0].memory = gib - 24*mib
			sleep(time.Minute)
		}, []string{
			"conditions [MemoryPressure]", "EvictionThresholdMet: Attempting to reclaim memory: less than 500Mi are available",
			"evict a (3600s) The node was low on resource: memory. Threshold quantity: 500Mi, available: 424Mi. Container main was using 600Mi, request is 0, has larger consumption of memory.",
			"evict a (1s) The node was low on resource: memory. Threshold quantity: 52428Ki, available: 24Mi. Container main was using 1000Mi, request is 0, has larger consumption of memory.",
		}},
		{"process IDs", Config{Hard: Thresholds{PIDAvailable: {Fraction: 0.1}}}, func(w *world) {
			w.add("forks", 0, "", fakePod{threads: 700})
			w.add("some", 0, "", fakePod{threads: 120})
			sleep(time.Minute)
		}, []string{"conditions [PIDPressure]", "EvictionThresholdMet: Attempting to reclaim pids: less than 100 are available", "evict forks (1s) The node was low on resource: pids. Threshold quantity: 100, available: 80."}},
		{"a soft threshold after its grace period, up to the minimum", Config{
			Soft: Thresholds{MemoryAvailable: {Quantity: 500 * mib}}, GracePeriods: map[Signal]time.Duration{MemoryAvailable: time.Minute},
			MinimumReclaim: Thresholds{MemoryAvailable: {Quantity: 200 * mib}}, MaxPodGracePeriod: -1,
		}, func(w *world) {
			w.add("a", 0, "", fakePod{memory: 300 * mib})
			w.add("b", 0, "", fakePod{memory: 290 * mib})
			sleep(55 * time.Second)
			w.logf("later")
			sleep(time.Minute)
		}, []string{
			"conditions [MemoryPressure]", "later", "EvictionThresholdMet: Attempting to reclaim memory: less than 500Mi are available",
			"evict a (20s) The node was low on resource: memory. Threshold quantity: 500Mi, available: 434Mi. Container main was using 300Mi, request is 0, has larger consumption of memory.",
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := run(t, c.cfg, c.act); !slices.Equal(got, c.want) {
				t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(c.want, "\n"))
			}
		})
	}
}

// TestFastLeak checks that a leak is noticed before the memory is used up.
func TestFastLeak(t *testing.T) {
	log := run(t, Config{Hard: DefaultHard()}, func(w *world) {
		w.add("leak", 0, "", fakePod{})
		for len(w.pods) > 0 && w.pods[0].memory < gib {
			w.pods[0].memory += 2 * mib // 20 MiB per second
			sleep(100 * time.Millisecond)
		}
		if len(w.pods) > 0 {
			t.Error("the pod has used all memory")
		}
	})
	if !strings.Contains(strings.Join(log, "\n"), "evict leak") {
		t.Errorf("%v", log)
	}
}

func TestAdmit(t *testing.T) {
	limited := corev1.PodSpec{Containers: []corev1.Container{{Resources: corev1.ResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceMemory: resource.MustParse("1Mi")}}}}}
	for _, c := range []struct {
		conditions []corev1.NodeConditionType
		spec       corev1.PodSpec
		want       string
	}{
		{nil, corev1.PodSpec{}, ""},
		{[]corev1.NodeConditionType{corev1.NodeMemoryPressure}, corev1.PodSpec{}, "The node had condition: [MemoryPressure]. "},
		{[]corev1.NodeConditionType{corev1.NodeMemoryPressure}, limited, ""},
		{[]corev1.NodeConditionType{corev1.NodeMemoryPressure}, corev1.PodSpec{Tolerations: []corev1.Toleration{{Key: corev1.TaintNodeMemoryPressure, Operator: corev1.TolerationOpExists}}}, ""},
		{[]corev1.NodeConditionType{corev1.NodeDiskPressure, corev1.NodeMemoryPressure}, limited, "The node had condition: [DiskPressure MemoryPressure]. "},
		{[]corev1.NodeConditionType{corev1.NodeDiskPressure}, corev1.PodSpec{Priority: new(int32(2_000_000_000))}, ""},
	} {
		m := New(Config{}, Deps{})
		m.conditions.Store(&c.conditions)
		if got := m.Admit(&corev1.Pod{Spec: c.spec}); got != c.want {
			t.Errorf("%v: %q, want %q", c.conditions, got, c.want)
		}
	}
}

// TestDisks checks what is measured and removed if images are on a disk of their own.
func TestDisks(t *testing.T) {
	usage := pod.DiskUsage{Layers: map[string]diskusage.Usage{"main": {Bytes: 1}}, Logs: map[string]diskusage.Usage{"main": {Bytes: 10}}, Volumes: map[string]diskusage.Usage{"v": {Bytes: 100}}}
	for _, c := range []struct {
		disks
		signal             Signal
		containers, images bool
		used               int64
	}{
		{disks{}, NodeFsAvailable, true, true, 111},
		{disks{}, ImageFsAvailable, true, true, 111},
		{disks{images: "/images", layers: true}, NodeFsAvailable, false, false, 110},
		{disks{images: "/images", layers: true}, ImageFsAvailable, true, true, 1},
		{disks{images: "/images"}, NodeFsAvailable, true, false, 111},
		{disks{images: "/images"}, ImageFsAvailable, false, true, 0},
	} {
		containers, images := c.holds(c.signal)
		if used, _ := c.usage(usage, c.signal); containers != c.containers || images != c.images || used != c.used {
			t.Errorf("%+v %s: containers %v, images %v, used %d", c.disks, c.signal, containers, images, used)
		}
	}
}

// TestMachine observes this machine.
func TestMachine(t *testing.T) {
	dir := t.TempDir()
	m := &Machine{
		Dir: dir, RuntimeDirs: func(context.Context) (string, string, error) { return dir, dir, nil },
		Pods: func() (int64, int64, bool) { return 1, 3, true }, MaxPIDs: func() int64 { return 1 << 22 },
	}
	o := m.observe(t.Context())
	for _, s := range []Signal{MemoryAvailable, allocatableMemory, NodeFsAvailable, ImageFsAvailable, PIDAvailable} {
		if seen := o[s]; seen.available <= 0 || seen.available >= seen.capacity {
			t.Errorf("%s: %+v", s, seen)
		}
	}
}

func BenchmarkObserve(b *testing.B) {
	dir := b.TempDir()
	m := &Machine{Dir: dir, RuntimeDirs: func(context.Context) (string, string, error) { return dir, dir, nil }, Pods: func() (int64, int64, bool) { return 0, 0, false }}
	for b.Loop() {
		m.observe(b.Context())
	}
}

// TestKeepFree checks that images leave free what pods need, of the disks that they are on.
func TestKeepFree(t *testing.T) {
	dir := t.TempDir()
	cfg := Config{Hard: Thresholds{ImageFsAvailable: {Fraction: 0.1}, NodeFsAvailable: {Quantity: 50}, NodeFsInodesFree: {Fraction: 0.5}}}
	for images, want := range map[string][2]int64{dir: {50, 5}, "/proc": {10, 0}} {
		if bytes, files := cfg.KeepFree(dir, images)(100, 10); bytes != want[0] || files != want[1] {
			t.Errorf("images in %s: %d bytes and %d files, want %v", images, bytes, files, want)
		}
	}
	if bytes, files := (Config{}).KeepFree(dir, dir)(100, 10); bytes != 0 || files != 0 {
		t.Errorf("without thresholds: %d bytes, %d files", bytes, files)
	}
}
