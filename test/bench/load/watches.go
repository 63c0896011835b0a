package load

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/kubernetes"

	"skiff/test/bench/compare"
)

var watcherCounts = []int{10, 100, 1000}

const (
	// watchersPerConnection is the number of streams that every server allows.
	watchersPerConnection = 50
	watchedEvents         = 20
	// settle is the time for servers that continue to work after their response.
	settle = 3 * time.Second
)

// watched is the label of the config maps that are created here, because controllers create others.
var watched = map[string]string{"watched": "yes"}

// watches opens increasing numbers of watches for the same config maps, which get an event for each
// change.
func (c *Client) watches(ctx context.Context) error {
	const namespace = "watched"
	if err := c.newNamespace(ctx, namespace); err != nil {
		return err
	}
	if err := c.growingWatches(ctx, namespace); err != nil {
		return err
	}
	for _, n := range watcherCounts {
		for range windows {
			if err := c.liveMemoryOfWatches(ctx, namespace, n); err != nil {
				return err
			}
		}
	}
	return nil
}

// liveMemoryOfWatches measures what the API server cannot collect while n more watches are open. Unlike the
// memory of the process, this does not depend on how much unused heap it happens to have.
func (c *Client) liveMemoryOfWatches(ctx context.Context, namespace string, n int) error {
	ctx, cancel := context.WithCancel(ctx)
	crowd := &crowd{}
	defer crowd.gone.Wait()
	defer cancel()
	before, err := c.liveMemory(ctx)
	if err != nil {
		return err
	}
	if err := crowd.grow(ctx, c, namespace, n); err != nil {
		return err
	}
	after, err := c.liveMemory(ctx)
	if err != nil {
		return err
	}
	s := compare.Series{Group: "Watches", Name: "live heap and stack per watch", Unit: "KiB", Of: "watches"}
	c.add(s, n, max(0, after-before)/1024/float64(n))
	return nil
}

var memStats = regexp.MustCompile(`(?m)^# HeapAlloc = (\d+)$(?s:.*)^# Stack = (\d+) `)

// liveMemory returns the bytes in the API server's heap and stacks after garbage collections. The second
// collection empties the pools.
func (c *Client) liveMemory(ctx context.Context) (bytes float64, err error) {
	var profile []byte
	for range 2 {
		if profile, err = c.admin.Discovery().RESTClient().Get().AbsPath("/debug/pprof/heap").Param("gc", "1").Param("debug", "1").DoRaw(ctx); err != nil {
			return 0, err
		}
	}
	m := memStats.FindSubmatch(profile)
	if m == nil {
		return 0, errors.New("the heap profile has no statistics")
	}
	var heap, stacks float64
	_, err = fmt.Sscan(string(m[1])+" "+string(m[2]), &heap, &stacks)
	return heap + stacks, err
}

// growingWatches measures the memory of the processes, and how long an event takes.
func (c *Client) growingWatches(ctx context.Context, namespace string) error {
	ctx, cancel := context.WithCancel(ctx)
	crowd := &crowd{}
	defer crowd.gone.Wait()
	defer cancel()
	time.Sleep(settle)
	before := c.Memory()
	for _, n := range watcherCounts {
		if err := crowd.grow(ctx, c, namespace, n); err != nil {
			return err
		}
		time.Sleep(settle)
		s := compare.Series{Group: "Watches", Name: "memory per watch", Unit: "KiB", Of: "watches"}
		c.add(s, n, max(0, c.Memory()-before)*1024/float64(n))
		for i := range watchedEvents {
			took, err := c.tell(ctx, crowd, namespace, fmt.Sprintf("of-%d-%d", n, i))
			if err != nil {
				return err
			}
			s.Name, s.Unit = "from a create until all watches have the event", "ms"
			c.add(s, n, milliseconds(took))
		}
	}
	return nil
}

// tell creates an object, and returns the time until all watches had the event.
func (c *Client) tell(ctx context.Context, crowd *crowd, namespace, name string) (time.Duration, error) {
	crowd.heard.Add(crowd.size)
	begin := time.Now()
	object := &corev1.ConfigMap{Name: name, Labels: watched, Data: map[string]string{"key": "value"}}
	if _, err := c.admin.CoreV1().ConfigMaps(namespace).Create(ctx, object, metav1.CreateOptions{}); err != nil {
		return 0, err
	}
	all := make(chan struct{})
	go func() {
		defer close(all)
		crowd.heard.Wait()
	}()
	select {
	case <-all:
		return time.Since(begin), nil
	case <-time.After(patience):
		return 0, fmt.Errorf("not all of %d watches had an event within %s", crowd.size, patience)
	}
}

// patience is the timeout of every wait.
const patience = 10 * time.Minute

// crowd is a set of open watches that discard their events.
type crowd struct {
	size        int
	heard, gone sync.WaitGroup
	client      kubernetes.Interface // of the latest watches
}

// grow opens watches until there are n.
func (c *crowd) grow(ctx context.Context, from *Client, namespace string, n int) (err error) {
	for ; c.size < n; c.size++ {
		if c.size%watchersPerConnection == 0 {
			if c.client, err = from.connect(); err != nil {
				return err
			}
		}
		if err := c.join(ctx, c.client, namespace); err != nil {
			return err
		}
	}
	return nil
}

// join opens a watch from the current state. Events are JSON, one per line.
func (c *crowd) join(ctx context.Context, client kubernetes.Interface, namespace string) error {
	list, err := client.CoreV1().ConfigMaps(namespace).List(ctx, metav1.ListOptions{Limit: 1})
	if err != nil {
		return err
	}
	events, err := client.CoreV1().RESTClient().Get().Namespace(namespace).Resource("configmaps").
		Param("watch", "true").Param("resourceVersion", list.ResourceVersion).Param("labelSelector", labels.FormatLabels(watched)).SetHeader("Accept", "application/json").Stream(ctx)
	if err != nil {
		return err
	}
	c.gone.Go(func() {
		defer events.Close()
		for in := bufio.NewReaderSize(events, 16<<10); ; {
			if _, err := in.ReadSlice('\n'); err != nil {
				_, _ = io.Copy(io.Discard, in) // until the watch is cancelled
				return
			}
			c.heard.Done()
		}
	})
	return nil
}
