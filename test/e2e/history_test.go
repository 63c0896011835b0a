package e2e

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"

	"skiff/test/e2e/host"
)

// A register is a config map that clients create, read, change and delete concurrently. Each value
// is only written once, so a value identifies its resourceVersion, and a change with an expected
// resourceVersion has an expected value.

// registerOp is a request of a client; "" means that the config map does not exist.
type registerOp struct {
	name string
	// write means a change from expect to value; otherwise, the operation is a read.
	write         bool
	expect, value string
}

// registerResult is the response to the client.
type registerResult struct {
	// value is the result of a read. refused means that a write did not find the expected value.
	// unknown means that a write got no response, and may have happened.
	value            string
	refused, unknown bool
	// err is the reason why the result is unknown.
	err error
}

var registers = porcupine.NondeterministicModel{
	Partition: func(history []porcupine.Operation) [][]porcupine.Operation {
		of := map[string][]porcupine.Operation{}
		for _, op := range history {
			of[op.Input.(registerOp).name] = append(of[op.Input.(registerOp).name], op)
		}
		var parts [][]porcupine.Operation
		for _, part := range of {
			parts = append(parts, part)
		}
		return parts
	},
	Init: func() []any { return []any{""} },
	Step: func(state, in, out any) []any {
		is, op, got := state.(string), in.(registerOp), out.(registerResult)
		switch {
		case !op.write && got.value == is, op.write && got.refused && is != op.expect:
			return []any{is}
		case op.write && got.unknown && is == op.expect:
			return []any{is, op.value}
		case op.write && got.unknown:
			return []any{is}
		case op.write && !got.refused && is == op.expect:
			return []any{op.value}
		}
		return nil
	},
	DescribeOperation: func(in, out any) string { return fmt.Sprintf("%+v -> %+v", in, out) },
}

// history records the requests of clients and the responses while servers fail.
type history struct {
	start time.Time
	// prefix is the prefix of the registers' names.
	prefix string
	// watches has one observer for each server, see sawAll.
	watches []*observer
	stop    context.CancelFunc
	wg      sync.WaitGroup

	mu  sync.Mutex
	ops []porcupine.Operation
	// failed has the errors of rejected writes and failed reads.
	failed []error
	// written is the number of acknowledged writes, last the time of the latest one, and gap the
	// longest time without one, see longestGap.
	written int
	last    time.Time
	gap     time.Duration
	// versions has the resourceVersions of acknowledged creates and updates.
	versions []int64
}

const (
	recordingClients = 10
	registerCount    = 12
	// recordingPause limits the load to some hundred requests per second.
	recordingPause = 10 * time.Millisecond
	// clientLife is the number of iterations after which a client reconnects.
	clientLife = 200
)

// record starts clients that use the registers through random servers until check is called.
func record(t *testing.T, servers ...*host.Host) *history {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	h := &history{start: time.Now(), stop: stop}
	h.prefix = fmt.Sprintf("register-%d-", h.start.UnixNano()) // unlike earlier ones, these do not exist
	if len(servers) > 1 {
		h.watch(ctx, servers)
	}
	for id := range recordingClients {
		random := rand.New(rand.NewPCG(uint64(id), 1))
		h.wg.Go(func() {
			var client kubernetes.Interface
			for n := 0; ctx.Err() == nil; n++ {
				if client == nil || n%clientLife == 0 {
					// Choose randomly: in a fixed order, all clients would reach the same server
					// when others fail, and wait there together.
					var err error
					if client, err = connect(servers[random.IntN(len(servers))]); err != nil {
						t.Error(err)
						return
					}
				}
				// Requests in progress get their response even if ctx ends.
				asking := context.WithoutCancel(ctx)
				if random.IntN(20) == 0 && !h.list(asking, client, id) ||
					!h.one(asking, client, id, fmt.Sprint(h.prefix, random.IntN(registerCount)), fmt.Sprintf("%d.%d", id, n), random.IntN(5) == 0) {
					client = nil // use another server next time
				}
				select {
				case <-time.After(recordingPause):
				case <-ctx.Done():
				}
			}
		})
	}
	t.Cleanup(func() { stop(); h.wg.Wait() })
	return h
}

// connect reads the kubeconfig for each connection, like kubectl, because its certificate is
// renewed.
func connect(server *host.Host) (kubernetes.Interface, error) {
	cfg, err := clientcmd.BuildConfigFromFlags("", server.Kubeconfig)
	if err != nil {
		return nil, err
	}
	cfg.Dial, cfg.Timeout, cfg.QPS = server.Dial, 10*time.Second, -1
	// Responses with a warning may be out of date, which this test cannot use.
	cfg.Wrap(func(next http.RoundTripper) http.RoundTripper { return refuseWarned{next} })
	return kubernetes.NewForConfig(cfg)
}

// refuseWarned turns responses that are marked as out of date into errors.
type refuseWarned struct{ http.RoundTripper }

func (r refuseWarned) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := r.RoundTripper.RoundTrip(req)
	if err == nil && strings.Contains(resp.Header.Get("Warning"), "out of date") {
		_ = resp.Body.Close() // the body is not needed
		return nil, errors.New("the response may be out of date")
	}
	return resp, err
}

// WrappedRoundTripper implements net.RoundTripperWrapper, which is needed to cancel requests.
func (r refuseWarned) WrappedRoundTripper() http.RoundTripper { return r.RoundTripper }

// list reads all registers at once, and reports whether it got a response.
func (h *history) list(ctx context.Context, client kubernetes.Interface, id int) bool {
	call := time.Since(h.start)
	all, err := client.CoreV1().ConfigMaps(metav1.NamespaceDefault).List(ctx, metav1.ListOptions{})
	returned := time.Since(h.start)
	h.mu.Lock()
	defer h.mu.Unlock()
	if err != nil {
		h.failed = append(h.failed, err)
		return false
	}
	values := map[string]string{}
	for i := range all.Items {
		values[all.Items[i].Name] = all.Items[i].Data["value"]
	}
	for i := range registerCount {
		name := fmt.Sprint(h.prefix, i)
		h.ops = append(h.ops, porcupine.Operation{
			ClientId: id, Input: registerOp{name: name}, Call: int64(call), Output: registerResult{value: values[name]}, Return: int64(returned),
		})
	}
	return true
}

// one reads a register, and then writes or deletes it with the value that it has read as
// precondition. It reports whether both requests got a response.
func (h *history) one(ctx context.Context, client kubernetes.Interface, id int, name, value string, remove bool) bool {
	maps := client.CoreV1().ConfigMaps(metav1.NamespaceDefault)
	var seen *corev1.ConfigMap
	if !h.call(id, registerOp{name: name}, func() (string, error) {
		got, err := maps.Get(ctx, name, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			return "", nil
		}
		seen = got
		return got.Data["value"], err
	}) {
		return false
	}
	switch {
	case seen == nil:
		return h.call(id, registerOp{name: name, write: true, value: value}, func() (string, error) {
			made, err := maps.Create(ctx, &corev1.ConfigMap{Name: name, Data: map[string]string{"value": value}}, metav1.CreateOptions{})
			h.acknowledge(made, err)
			return "", err
		})
	case remove:
		return h.call(id, registerOp{name: name, write: true, expect: seen.Data["value"]}, func() (string, error) {
			return "", maps.Delete(ctx, name, metav1.DeleteOptions{Preconditions: &metav1.Preconditions{ResourceVersion: &seen.ResourceVersion}})
		})
	default:
		next := seen.DeepCopy()
		next.Data["value"] = value
		return h.call(id, registerOp{name: name, write: true, expect: seen.Data["value"], value: value}, func() (string, error) {
			made, err := maps.Update(ctx, next, metav1.UpdateOptions{})
			h.acknowledge(made, err)
			return "", err
		})
	}
}

// call records a request, and reports whether it got a response. Requests that certainly had no
// effect are not recorded.
func (h *history) call(id int, in registerOp, do func() (string, error)) bool {
	call := time.Since(h.start)
	value, err := do()
	op := porcupine.Operation{ClientId: id, Input: in, Call: int64(call), Return: int64(time.Since(h.start))}
	out := registerResult{value: value}
	switch {
	case err == nil:
	case apierrors.IsConflict(err), apierrors.IsAlreadyExists(err), apierrors.IsNotFound(err):
		out.refused = true
	case !in.write || nothingHappened(err):
		h.mu.Lock()
		defer h.mu.Unlock()
		h.failed = append(h.failed, err)
		return false
	default:
		// The write may still happen until the end of the test. The client's next request must not
		// be ordered after it, so it gets a new client ID.
		out.unknown, out.err = true, err
		op.Return = int64(time.Hour)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if out.unknown {
		op.ClientId = recordingClients + len(h.ops)
	}
	if in.write && err == nil {
		h.written++
		h.gap = max(h.gap, time.Since(h.last))
		h.last = time.Now()
	}
	op.Output = out
	h.ops = append(h.ops, op)
	return !out.unknown
}

// allAnswered checks that no write had an unknown result.
func (h *history) allAnswered(t *testing.T) {
	t.Helper()
	for _, op := range h.ops {
		if out := op.Output.(registerResult); out.unknown {
			t.Errorf("after %s a write got no response: %+v: %v", time.Duration(op.Call).Round(time.Millisecond), op.Input, out.err)
		}
	}
}

// nothingHappened reports whether an error means that the request had no effect: the server has no
// leader, no disk space, or is overloaded.
func nothingHappened(err error) bool {
	if failed, ok := errors.AsType[*net.OpError](err); ok && failed.Op == "dial" {
		return true // the request was not sent
	}
	status, ok := err.(apierrors.APIStatus)
	if !ok {
		return false
	}
	switch status.Status().Code {
	case http.StatusUnauthorized, http.StatusServiceUnavailable, http.StatusInsufficientStorage, http.StatusTooManyRequests:
		return true
	}
	return false
}

// acknowledged returns the number of acknowledged writes so far.
func (h *history) acknowledged() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.written
}

// check stops the clients. There must be an order of all operations that explains all responses,
// which shows that nothing was lost, and nothing happened twice.
func (h *history) check(t *testing.T) {
	t.Helper()
	h.stop()
	h.wg.Wait()
	h.sawAll(t)
	model := registers.ToModel()
	for _, part := range model.Partition(h.ops) {
		result, info := porcupine.CheckOperationsVerbose(model, part, 2*time.Minute)
		if result != porcupine.Ok {
			t.Errorf("no order explains the %d operations on %s: %s\n%s", len(part), part[0].Input.(registerOp).name, result, stuck(part, info))
		}
	}
	t.Logf("%d writes were acknowledged, of %d operations", h.written, len(h.ops))
}

// stuck shows the end of the longest sequence of operations that can be explained, and the first
// operations that are not part of it.
func stuck(ops []porcupine.Operation, info porcupine.LinearizationInfo) string {
	var longest []porcupine.Operation
	for _, orders := range info.PartialLinearizationsOperations() {
		for _, order := range orders {
			if len(order) > len(longest) {
				longest = order
			}
		}
	}
	explained := map[porcupine.Operation]bool{}
	for _, op := range longest {
		explained[op] = true
	}
	var text strings.Builder
	show := func(what string, op porcupine.Operation) {
		fmt.Fprintf(&text, "%s client %d, %s to %s: %+v -> %+v\n", what, op.ClientId, time.Duration(op.Call), time.Duration(op.Return), op.Input, op.Output)
	}
	for _, op := range longest[max(0, len(longest)-8):] {
		show("explained", op)
	}
	left := slices.DeleteFunc(slices.Clone(ops), func(op porcupine.Operation) bool { return explained[op] })
	slices.SortFunc(left, func(a, b porcupine.Operation) int { return int(a.Call - b.Call) })
	for _, op := range left[:min(8, len(left))] {
		show("left", op)
	}
	return text.String()
}

// TestHistories checks that the model detects inconsistent histories.
func TestHistories(t *testing.T) {
	write := func(expect, value string, r registerResult) porcupine.Operation {
		return porcupine.Operation{Input: registerOp{name: "r", write: true, expect: expect, value: value}, Output: r}
	}
	read := func(value string) porcupine.Operation {
		return porcupine.Operation{Input: registerOp{name: "r"}, Output: registerResult{value: value}}
	}
	done, refused, unknown := registerResult{}, registerResult{refused: true}, registerResult{unknown: true}
	for name, tc := range map[string]struct {
		ops  []porcupine.Operation
		want bool
	}{
		"as it should be":             {[]porcupine.Operation{write("", "a", done), write("", "b", refused), write("a", "b", done), read("b")}, true},
		"a lost write":                {[]porcupine.Operation{write("", "a", done), write("a", "b", done), read("a")}, false},
		"a lost deletion":             {[]porcupine.Operation{write("", "a", done), write("a", "", done), read("a")}, false},
		"two writes in one's place":   {[]porcupine.Operation{write("", "a", done), write("a", "b", done), write("a", "c", done)}, false},
		"refused without a reason":    {[]porcupine.Operation{write("", "a", done), write("a", "b", refused)}, false},
		"unanswered and done":         {[]porcupine.Operation{write("", "a", unknown), read("a")}, true},
		"unanswered and not done":     {[]porcupine.Operation{write("", "a", unknown), read("")}, true},
		"unanswered, done and undone": {[]porcupine.Operation{write("", "a", unknown), read("a"), read("")}, false},
	} {
		for i := range tc.ops { // sequentially
			tc.ops[i].Call, tc.ops[i].Return = int64(2*i), int64(2*i+1)
		}
		if got := porcupine.CheckOperations(registers.ToModel(), tc.ops); got != tc.want {
			t.Errorf("%s: %v, want %v", name, got, tc.want)
		}
	}
}
