package memory

import (
	"sync"
	"time"
)

// CalmTime is the period in which a Burst counts.
const CalmTime = 40 * time.Second

// Burst tells the owner of a cache when a burst of work is over. Go does not move objects, so the few that survive a burst
// keep most of its pages in use, ten times their own size. No timer runs between bursts.
type Burst struct {
	// Size is the amount of work within CalmTime that is a burst. It is over after a period with less than an eighth of that.
	Size int
	// Over is called then, in a goroutine of its own.
	Over func()

	mu      sync.Mutex
	since   time.Time
	amount  int
	running bool
}

// Add counts work.
func (b *Burst) Add(amount int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.running && time.Since(b.since) > CalmTime {
		b.since, b.amount = time.Now(), 0
	}
	if b.amount = min(b.amount+amount, b.Size); !b.running && b.amount == b.Size {
		b.running, b.amount = true, 0
		time.AfterFunc(CalmTime, b.check)
	}
}

func (b *Burst) check() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.running, b.amount = b.amount >= b.Size/8, 0; b.running {
		time.AfterFunc(CalmTime, b.check)
	} else {
		go b.Over()
	}
}
