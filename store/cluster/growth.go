package cluster

import (
	"cmp"
	"fmt"
	"strings"

	"skiff/store"
	"skiff/store/fsm"
)

// maxMark is by how many bytes an object grows when it is marked for deletion.
const maxMark = 256

// change is the effect of a transaction on the size of the state.
type change struct {
	// key is the first key, and namespace the first namespace, "" if there is none.
	key, namespace string
	// bytes is by how much the state grows.
	bytes int64
	// writes is false if keys are only deleted.
	writes bool
	// frees is true if the change leads to free space, see store.WithReserve.
	frees bool
}

// add adds operations. sizeOf returns the present size of a key with its value.
func (c *change) add(ops []store.Op, sizeOf func(key string) int) {
	for i := range ops {
		op := &ops[i]
		c.key = cmp.Or(c.key, op.Key)
		if parts := strings.Split(op.Key, "/"); c.namespace == "" && len(parts) == 3 {
			c.namespace = parts[1]
		}
		if c.bytes -= int64(sizeOf(op.Key)); op.Value != nil {
			c.bytes, c.writes = c.bytes+int64(fsm.SizeOf(op)), true
		}
	}
}

// account is what a change is charged to. A namespace that has used up its share can still delete.
type account struct {
	namespace string
	frees     bool
}

func (c change) account() account { return account{c.namespace, c.frees && c.bytes > 0} }

// growth is by how many bytes the state has grown since the disk is full. Each namespace has a share, so that none can
// use up the reserve for the others.
type growth struct {
	total    int64
	accounts map[account]int64
	// marked has the keys that were marked for deletion. That is free, but only once.
	marked map[string]bool
}

func (g *growth) isFree(c change) bool { return c.frees && c.bytes <= maxMark && !g.marked[c.key] }

// admit returns an error that wraps store.ErrNoSpace if a change exceeds its share. unit is that of the reserve.
func (g *growth) admit(c change, unit int64) error {
	used, share := g.accounts[c.account()]+c.bytes, unit/16
	switch {
	case c.bytes <= 0 || g.isFree(c):
	case c.namespace == "" && used > 2*share:
		return fmt.Errorf("%w: only deletions, and changes that make nothing larger, are possible", store.ErrNoSpace)
	case c.namespace != "" && (used > share || !c.frees && g.total+c.bytes > unit/2):
		return fmt.Errorf("%w: namespace %s has used up its share of the reserve, and must delete objects to add others", store.ErrNoSpace, c.namespace)
	}
	return nil
}

// add records a change that was made.
func (g *growth) add(c change) {
	if g.accounts == nil {
		g.accounts, g.marked = map[account]int64{}, map[string]bool{}
	}
	if c.bytes > 0 && g.isFree(c) {
		g.marked[c.key] = true
	} else {
		g.accounts[c.account()] += c.bytes
	}
	if g.total += c.bytes; !c.writes {
		delete(g.marked, c.key)
	}
}
