package history

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"skiff/internal/chans"
	"skiff/internal/kube/nodeutil"
	"skiff/internal/kube/workload"
	"skiff/internal/protocol/health"
	"skiff/internal/protocol/resourcemetrics"
	"skiff/server/api/adminapi"
	"skiff/store"
)

// UsagePath returns what some nodes (?node=A&node=B) or a workload (?namespace=N&workload=KIND/NAME) have used in the last
// thirty days, as Points, the oldest first. Users need the permission to list nodes or pods in the group metrics.k8s.io.
const UsagePath = "/skiff/v1/history/usage"

// Point is the mean usage in a period.
type Point struct {
	// Time is its beginning, in seconds since 1970, and Seconds its length.
	Time    int64                  `json:"time"`
	Seconds int64                  `json:"seconds"`
	Sample  resourcemetrics.Sample `json:"sample"`
}

// tiers keep a day, a week and a month of rows. What exceeds one is merged into the next. They count rows, not time, so
// a clock that jumps erases nothing.
var tiers = [...]struct {
	step time.Duration
	rows int
}{{resourcemetrics.MeanMinutes * time.Minute, 288}, {time.Hour, 6 * 24}, {6 * time.Hour, 24 * 4}}

// maxSeries limits the nodes and workloads in a row. Those that use the least memory are left out.
const maxSeries = 100

// cell is the stored form of a series in a row.
type cell struct {
	Series series
	Sample resourcemetrics.Packed
}

type series [8]byte

func seriesOf(o health.Object) series {
	sum := sha256.Sum256([]byte(o.Namespace + "/" + o.Kind + "/" + o.Name))
	return series(sum[:])
}

type row map[series]*resourcemetrics.Sample

func (r row) op(tier int, at time.Time) store.Op {
	ids := slices.SortedFunc(maps.Keys(r), func(a, b series) int { return cmp.Compare(r[b].Memory, r[a].Memory) })
	op := store.Op{Key: fmt.Sprintf("%s%012d", tierPrefix(tier), at.Truncate(tiers[tier].step).Unix()), Expect: store.AnyRevision, Volatile: true}
	for _, id := range ids[:min(len(ids), maxSeries)] {
		op.Value, _ = binary.Append(op.Value, binary.LittleEndian, cell{id, r[id].Pack()}) // it has a fixed size
	}
	return op
}

func tierPrefix(tier int) string { return fmt.Sprint(prefix, "usage/", tier, "/") }

func timeOfRow(key string) time.Time {
	n, _ := strconv.ParseInt(path.Base(key), 10, 64) // then it is the oldest
	return time.Unix(n, 0)
}

// rows returns the keys of a tier, the oldest first.
func (j *Journal) rows(ctx context.Context, tier int) (keys []string) {
	_, _ = j.Raw.List(ctx, tierPrefix(tier), store.ListOptions{ReadOptions: local, Filter: func(key string, _ []byte, _ int64) bool { // only fails while it stops
		keys = append(keys, strings.Clone(key))
		return false
	}})
	return keys
}

func (j *Journal) cells(ctx context.Context, key string) []cell {
	item, _, err := j.Store.Get(ctx, key, local)
	list := make([]cell, len(item.Value)/binary.Size(cell{}))
	if n, _ := binary.Decode(item.Value, binary.LittleEndian, list); n != len(item.Value) || err != nil && ctx.Err() == nil && !errors.Is(err, store.ErrNotFound) {
		j.noteDamage()
		return nil
	}
	return list
}

// CollectUsage stores a row every five minutes, until ctx ends. The leader runs it.
func (j *Journal) CollectUsage(ctx context.Context) {
	step := tiers[0].step
	for chans.Sleep(ctx, time.Until(time.Now().Add(step+time.Minute).Truncate(step))) {
		if at, r := time.Now().Add(-step/2), j.measure(ctx); len(r) > 0 {
			_, _ = j.Store.Txn(ctx, append(j.merge(ctx), r.op(0, at))...) // then the plots have a gap
		}
	}
}

func (j *Journal) measure(ctx context.Context) row {
	var mu sync.Mutex
	var group errgroup.Group
	group.SetLimit(8)
	r, lookup := row{}, j.Lookup(ctx)
	nodes, _ := j.Nodes.List(labels.Everything()) // a cache does not fail
	for _, n := range slices.DeleteFunc(nodes, func(n *corev1.Node) bool { return !nodeutil.IsReady(n) }) {
		group.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
			defer cancel()
			var means resourcemetrics.Means
			text, err := j.ask(ctx, n.Name, resourcemetrics.MeansPath, 256<<10)
			if err := cmp.Or(err, json.Unmarshal(text, &means)); err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			r.add(seriesOf(health.Node(n.Name)), means.Node)
			for id, sample := range means.Pods {
				if p, err := j.Pods.Pods(path.Dir(id)).Get(path.Base(id)); err == nil && p.Spec.NodeName == n.Name {
					top, _ := lookup.Top(workload.Ref(p), p)
					r.add(seriesOf(top), sample)
				}
			}
			return nil
		})
	}
	_ = group.Wait() // the plots of those nodes have a gap
	return r
}

func (r row) add(id series, s *resourcemetrics.Sample) {
	if s != nil {
		r[id] = r[id].Plus(s)
	}
}

// merge returns the operations that move the oldest rows of each full tier to the next one.
func (j *Journal) merge(ctx context.Context) (ops []store.Op) {
	for tier := range tiers {
		keys := j.rows(ctx, tier)
		if len(keys) <= tiers[tier].rows {
			continue
		}
		next := min(tier+1, len(tiers)-1)
		oldest, samples := timeOfRow(keys[0]).Truncate(tiers[next].step), map[series][]*resourcemetrics.Sample{}
		for ; len(keys) > 0 && timeOfRow(keys[0]).Truncate(tiers[next].step).Equal(oldest); keys = keys[1:] {
			ops = append(ops, store.Op{Key: keys[0], Expect: store.AnyRevision, Volatile: true})
			for _, c := range j.cells(ctx, keys[0]) {
				samples[c.Series] = append(samples[c.Series], c.Sample.Unpack())
			}
		}
		merged := row{}
		for id, list := range samples {
			merged.add(id, resourcemetrics.Mean(list))
		}
		if next != tier {
			return append(ops, merged.op(next, oldest)) // the next tier has its turn with the next row
		}
	}
	return ops
}

// ServeUsage serves UsagePath.
func (j *Journal) ServeUsage(r *http.Request) (any, error) {
	rights, err := adminapi.RightsOf(r, http.MethodGet, j.Authorizer)
	if err != nil {
		return nil, err
	}
	q, what, wanted := r.URL.Query(), schema.GroupResource{Group: "metrics.k8s.io", Resource: "nodes"}, map[series]bool{}
	namespace := q.Get("namespace")
	for _, name := range q["node"] {
		wanted[seriesOf(health.Node(name))] = namespace == ""
	}
	if kind, name, _ := strings.Cut(q.Get("workload"), "/"); namespace != "" {
		what.Resource, wanted[seriesOf(health.Core(kind, namespace, name))] = "pods", true
	}
	if !rights.Lists(what.Group, what.Resource, namespace) {
		return nil, apierrors.NewForbidden(what, "", errors.New("their usage history requires permission to list them"))
	}
	points, from := []Point{}, j.beginningFor(rights, namespace)
	for tier, t := range tiers {
		for _, key := range j.rows(r.Context(), tier) {
			var sum *resourcemetrics.Sample
			for _, c := range j.cells(r.Context(), key) {
				if wanted[c.Series] {
					sum = sum.Plus(c.Sample.Unpack())
				}
			}
			if at := timeOfRow(key); sum != nil && !at.Before(from) {
				points = append(points, Point{at.Unix(), int64(t.step.Seconds()), *sum})
			}
		}
	}
	slices.SortFunc(points, func(a, b Point) int { return cmp.Compare(a.Time, b.Time) })
	return points, nil
}
