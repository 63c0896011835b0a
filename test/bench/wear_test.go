package bench

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"

	"skiff/internal/files/datadir"
	"skiff/store/raftlog"
	"skiff/test/e2e/host"
)

// lives are what runs on the boxes of BenchmarkWear.
var lives = []struct {
	name                     string
	servers, operators, pods int
	probed, cronJob          bool
}{
	{name: "idle", servers: 1},
	{name: "idle-three", servers: 3},
	{name: "leases", servers: 1, operators: 10},
	{name: "leases-three", servers: 3, operators: 10},
	{name: "cronjob", servers: 1, pods: 20, probed: true, cronJob: true},
	{name: "lived-in", servers: 1, operators: 3, pods: 10},
}

// BenchmarkWear measures what boxes write to their disks in a day, at the block device, with the memory and CPU
// time of the server's process. They run side by side for SKIFF_WEAR_TIME, which has to cover a few snapshots of the store. SKIFF_WEAR selects
// some by name. `make bench-wear` runs it.
func BenchmarkWear(b *testing.B) {
	newHost(b) // skips the benchmark if hosts cannot be created
	window, err := time.ParseDuration(cmp.Or(os.Getenv("SKIFF_WEAR_TIME"), "1h"))
	if err != nil {
		b.Fatal(err)
	}
	boxes := map[string]*host.Host{}
	for _, life := range lives {
		if only := os.Getenv("SKIFF_WEAR"); only != "" && !strings.Contains(" "+only+" ", " "+life.name+" ") {
			continue
		}
		servers := startCards(b, life.servers)
		for i, h := range servers {
			boxes[life.name+strings.Repeat(fmt.Sprint("-", i+1), min(1, life.servers-1))] = h
		}
		c := connect(b, servers[0], func(archive string) { servers[0].Import(archive) })
		c.fillJournals()
		c.startApplications(life.pods, life.probed)
		c.startOperators(life.operators)
		if life.cronJob {
			c.startCronJob()
		}
	}
	for _, h := range boxes {
		awaitFirstBackup(b, h)
	}
	time.Sleep(2 * idleSettle) // the kernel writes what the start has left in the page cache
	for b.Loop() {
		written, used := map[string]host.DiskWrites{}, map[string]time.Duration{}
		for name, h := range boxes {
			written[name], used[name] = h.DiskWrites(), processorTime(b, h.PID())
		}
		time.Sleep(window)
		for name, h := range boxes {
			_, anonymous := memory(b, h.PID())
			b.ReportMetric(float64(h.DiskWrites().Since(written[name]).Bytes)/1e6*24/window.Hours(), name+"-MB/day")
			b.ReportMetric(100*(processorTime(b, h.PID())-used[name]).Seconds()/window.Seconds(), name+"-%cpu")
			b.ReportMetric(anonymous, name+"-MiB")
		}
	}
	b.ReportMetric(0, "ns/op")
}

// startCards starts the servers of a cluster, each with a disk of its own.
func startCards(b *testing.B, n int) (servers []*host.Host) {
	cfg := host.Card
	cfg.Network = host.NewNetwork(b)
	for i := range n {
		cfg.NodeName = fmt.Sprint("box-", i)
		var flags []string
		if i > 0 {
			flags = []string{"--server", servers[0].URL(), "--token", strings.TrimSpace(servers[0].Skiff("token", "create", "--role", "server"))}
		}
		servers = append(servers, host.New(b, cfg))
		servers[i].Start(flags...)
	}
	return servers
}

// fillJournals writes until the store reuses its journals. A new box fills them with zeros ahead of its records, which it
// does once, and not every day.
func (c *cluster) fillJournals() {
	const size, journals = 64 << 10, 10 // the log has up to five, and three spare ones
	maps := c.client.CoreV1().ConfigMaps(namespace)
	filler := &corev1.ConfigMap{Name: "filler", BinaryData: map[string][]byte{"data": make([]byte, size)}}
	for range journals * raftlog.DefaultJournalSize / size {
		rand.Read(filler.BinaryData["data"])
		_, err := maps.Create(c.b.Context(), filler, metav1.CreateOptions{})
		if err = cmp.Or(err, maps.Delete(c.b.Context(), filler.Name, metav1.DeleteOptions{})); err != nil {
			c.b.Fatal(err)
		}
	}
}

// awaitFirstBackup waits for the backup that a new server makes within minutes. In a window of an hour, it would count 24
// times, whereas later ones come twice a day.
func awaitFirstBackup(b *testing.B, h *host.Host) {
	err := wait.PollUntilContextTimeout(b.Context(), time.Second, 3*patience, true, func(context.Context) (bool, error) {
		found, err := filepath.Glob(filepath.Join(h.DataDir, datadir.BackupsDir, "*.skiff"))
		return len(found) > 0, err
	})
	if err != nil {
		b.Fatalf("the first backup of %s: %v", h.NodeName, err)
	}
}

// startApplications starts pods that write nothing themselves.
func (c *cluster) startApplications(n int, probed bool) {
	for i := range n {
		p := pod(fmt.Sprint("app-", i), obedient)
		if probed {
			p.Spec.Containers[0].LivenessProbe = &corev1.Probe{
				Exec: &corev1.ExecAction{Command: []string{"busybox", "true"}}, TimeoutSeconds: 10,
			}
		}
		c.startPod(p)
	}
}

func (c *cluster) startCronJob() {
	spec := pod("", []string{"busybox", "date"}).Spec
	spec.RestartPolicy = corev1.RestartPolicyNever
	_, err := c.client.BatchV1().CronJobs(namespace).Create(c.b.Context(), &batchv1.CronJob{
		Name: "minutely",
		Spec: batchv1.CronJobSpec{
			Schedule: "* * * * *", JobTemplate: batchv1.JobTemplateSpec{Spec: batchv1.JobSpec{Template: corev1.PodTemplateSpec{Spec: spec}}},
		},
	}, metav1.CreateOptions{})
	if err != nil {
		c.b.Fatal(err)
	}
}

// startOperators starts client-go's leader elections with the defaults of controller-runtime, spread over their period.
func (c *cluster) startOperators(n int) {
	const period = 2 * time.Second
	var running sync.WaitGroup
	c.b.Cleanup(running.Wait)
	ctx := c.b.Context()
	for i := range n {
		name := fmt.Sprint("operator-", i)
		running.Go(func() {
			leaderelection.RunOrDie(ctx, leaderelection.LeaderElectionConfig{
				Lock: &resourcelock.LeaseLock{
					LeaseMeta: metav1.ObjectMeta{Namespace: namespace, Name: name + ".example.com"}, Client: c.client.CoordinationV1(),
					LockConfig: resourcelock.ResourceLockConfig{Identity: name + "-7d4b9c6f5-x2x7q_0b9c7c0e-51a4-4c6e-9d0b-3f1f6c2a8e11"},
				},
				LeaseDuration: 15 * time.Second, RenewDeadline: 10 * time.Second, RetryPeriod: period,
				Callbacks: leaderelection.LeaderCallbacks{OnStartedLeading: func(context.Context) {}, OnStoppedLeading: func() {
					if ctx.Err() == nil {
						c.b.Errorf("%s has lost its lease", name)
					}
				}},
			})
		})
		time.Sleep(period / time.Duration(n))
	}
}
