package memory

import (
	"testing"
	"testing/synctest"
	"time"
)

type sized int

func (s sized) Size() int { return int(s) }

func TestWorkingSet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		set, slots := &WorkingSet{Limit: 30}, make([]Slot[sized], 10)
		use := func(indexes ...int) (made int) {
			for _, i := range indexes {
				if _, ok := slots[i].Load(set); !ok {
					slots[i].Store(set, 10)
					made++
				}
			}
			return made
		}
		if made := use(0, 1, 2, 0, 3, 0, 4, 0, 1); made != 6 {
			t.Errorf("%d values were made, want 6: the one in use stays, and the oldest goes", made)
		}
		all := []int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9}
		use(all...)
		if made := use(all...); made != len(all) {
			t.Errorf("a second pass made %d values, so the limit does not hold", made)
		}
		for range steadyUse {
			use(all...)
		}
		if made := use(all...); made != 0 {
			t.Errorf("%d values in steady use were made again", made)
		}
		for range 3 {
			time.Sleep(IdleTime - time.Second)
			if use(0) != 0 {
				t.Error("a value in use has expired")
			}
		}
		synctest.Sleep(2*IdleTime + time.Second)
		if _, ok := slots[0].Load(set); ok || set.slots != nil {
			t.Error("idle values are kept")
		}
	})
}
