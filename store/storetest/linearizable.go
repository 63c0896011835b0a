package storetest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"skiff/store"
)

// History records the operations of clients on some keys, and their results. It is safe for
// concurrent use.
type History struct {
	start time.Time

	mu  sync.Mutex
	ops []porcupine.Operation
}

// NewHistory returns an empty History.
func NewHistory() *History { return &History{start: time.Now()} }

type input struct {
	key string
	// write is a compare-and-swap of value at expect; otherwise a read.
	write  bool
	expect int64
	value  string
}

type output struct {
	// ok reports whether a write was applied, or that a read found the key.
	ok       bool
	revision int64
	value    string
	// unknown reports whether a write may have been applied, or may still be.
	unknown bool
}

// Operate reads a key, or reads it and then replaces its value with value, which must be unique. It
// returns an error for a failed read, or for a write that was not applied.
func (h *History) Operate(ctx context.Context, s store.Store, client int, rnd *rand.Rand, key, value string) error {
	seen, err := h.read(ctx, s, client, key)
	if err != nil || rnd.IntN(2) == 0 {
		return err
	}
	in, call := input{key: key, write: true, expect: seen.revision, value: value}, time.Since(h.start)
	revs, err := s.Txn(ctx, put(key, value, seen.revision))
	var conflict *store.ConflictError
	switch {
	case errors.As(err, &conflict):
		h.add(client, in, call, output{})
	case errors.Is(err, store.ErrUnknownOutcome):
		h.add(client, in, call, output{unknown: true})
	case err != nil:
		return err
	default:
		h.add(client, in, call, output{ok: true, revision: revs[0], value: value})
	}
	return nil
}

func (h *History) read(ctx context.Context, s store.Store, client int, key string) (output, error) {
	call := time.Since(h.start)
	item, _, err := s.Get(ctx, key, store.ReadOptions{})
	var out output
	switch {
	case err == nil:
		out = output{ok: true, revision: item.Revision, value: string(item.Value)}
	case !errors.Is(err, store.ErrNotFound):
		return output{}, err
	}
	h.add(client, input{key: key}, call, out)
	return out, nil
}

// add records an operation that ends now. An operation with an unknown outcome never ends.
func (h *History) add(client int, in input, call time.Duration, out output) {
	op := porcupine.Operation{ClientId: client, Input: in, Call: int64(call), Output: out, Return: int64(time.Since(h.start))}
	if out.unknown {
		op.Return = 1 << 62
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ops = append(h.ops, op)
}

// Check checks that some order of the operations explains all results.
func (h *History) Check(t *testing.T) {
	t.Helper()
	h.mu.Lock()
	defer h.mu.Unlock()
	if res := porcupine.CheckOperationsTimeout(model.ToModel(), h.ops, 20*time.Second); res != porcupine.Ok {
		t.Errorf("%d operations are not linearizable: %v", len(h.ops), res)
	}
}

// register is the state of one key: its revision and value, 0 for none.
type register struct {
	revision int64
	value    string
}

// untold is the revision of a write with an unknown outcome. The next read reveals it.
const untold = -1

var model = porcupine.NondeterministicModel{
	Partition: func(history []porcupine.Operation) [][]porcupine.Operation {
		byKey := map[string][]porcupine.Operation{}
		for _, op := range history {
			key := op.Input.(input).key
			byKey[key] = append(byKey[key], op)
		}
		parts := slices.Collect(maps.Values(byKey))
		return parts
	},
	Init: func() []any { return []any{register{}} },
	Step: func(state, in, out any) []any { return step(state.(register), in.(input), out.(output)) },
	DescribeOperation: func(in, out any) string {
		return fmt.Sprintf("%+v -> %+v", in, out)
	},
}

// step returns the possible states after an operation, none if its result was impossible.
func step(reg register, in input, out output) []any {
	switch {
	case !in.write:
		told := register{out.revision, out.value}
		if reg == told || reg.revision == untold && out.ok && reg.value == told.value {
			return []any{told}
		}
	case out.unknown && reg.revision == in.expect:
		return []any{reg, register{untold, in.value}}
	case out.unknown:
		return []any{reg}
	case out.ok && reg.revision == in.expect && out.revision > reg.revision:
		return []any{register{out.revision, in.value}}
	case !out.ok && reg.revision != in.expect:
		return []any{reg}
	}
	return nil
}

// testLinearizable records concurrent reads and writes of one key, and checks that some order of
// them explains all results.
func testLinearizable(t *testing.T, s store.Store) {
	const clients, each = 8, 60
	h := NewHistory()
	var wg sync.WaitGroup
	for c := range clients {
		rnd := rand.New(rand.NewPCG(uint64(c), 1))
		wg.Go(func() {
			for n := range each {
				if err := h.Operate(t.Context(), s, c, rnd, "registers/r", fmt.Sprintf("%d.%d", c, n)); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
	h.Check(t)
}
