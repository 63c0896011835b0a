package raftlog

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func FuzzDelta(f *testing.F) {
	f.Add([]byte("holder a, renewed at 12:00:01.5, for 15 s"), []byte("holder a, renewed at 12:00:03.25, for 15 s"))
	f.Add([]byte(""), []byte("new"))
	f.Add([]byte("abcdefgh"), []byte{4, 'a', 200, 1})
	f.Fuzz(func(t *testing.T, base, data []byte) {
		if got, err := applyDelta(appendDelta(nil, base, data), base); err != nil || !bytes.Equal(got, data) {
			t.Errorf("got %q, %v, want %q", got, err, data)
		}
		_, _ = applyDelta(data, base) // it must not panic
	})
}

// renew appends renewals of one key up to an index, and adds them to want.
func renew(t *testing.T, l *Log, upTo uint64, want map[uint64]string) {
	t.Helper()
	for last, _ := l.LastIndex(); last < upTo; {
		last++
		want[last] = fmt.Sprint("vr1", strings.Repeat("of the same holder ", 20), last*last, " and more of the same")
		if err := l.StoreLog(entry(last, want[last])); err != nil {
			t.Fatal(err)
		}
	}
}

func TestRenewalsWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, want := newDisk(t, 1<<20), map[uint64]string{}
		l := d.open()
		defer l.Close()
		renew(t, l, 100, want)
		check(t, l, want, 0)
		if each := (l.Size() - headerSize) / 100; each > 50 {
			t.Errorf("a renewal of %d bytes takes %d", len(want[1]), each)
		}
		writes := func() int {
			synctest.Wait()
			l.mu.Lock()
			defer l.mu.Unlock()
			return len(d.files["journal.0"].pending) - 1 // without that of the first record
		}
		if time.Sleep(MaxBuffered - time.Second); writes() != 0 {
			t.Errorf("%d writes to the journal, want none yet", writes())
		}
		if time.Sleep(time.Second); writes() != 1 {
			t.Errorf("%d writes to the journal, want one", writes())
		}
		check(t, l, want, 1)

		// Any other entry takes the buffer along, and the time of the next renewal counts from its own append.
		renew(t, l, 101, want)
		time.Sleep(MaxBuffered / 2)
		want[102] = "v, a new event"
		if err := l.StoreLog(entry(102, want[102])); err != nil {
			t.Fatal(err)
		}
		before := writes()
		renew(t, l, 103, want)
		time.Sleep(MaxBuffered - time.Second)
		if renew(t, l, 104, want); writes() != before {
			t.Errorf("%d more writes to the journal, want none yet", writes()-before)
		}
		if time.Sleep(time.Second); writes() != before+1 {
			t.Errorf("%d more writes to the journal, want one", writes()-before)
		}
		check(t, l, want, 2)
	})
}

// TestKilledWhileDraining checks that the rest of the buffer is found if the journal has its beginning.
func TestKilledWhileDraining(t *testing.T) {
	d, want := newDisk(t, 1<<20), map[uint64]string{}
	l := d.open()
	renew(t, l, 20, want)
	buffer, err := os.ReadFile(d.buffer())
	if err != nil {
		t.Fatal(err)
	}
	_, _ = d.files["journal.0"].WriteAt(buffer[bufferIDSize:len(buffer)-100], l.active().records[1].offset) // it is in memory
	again := d.open()
	defer again.Close()
	if check(t, again, want, 0); again.BufferID() != l.BufferID() {
		t.Errorf("the buffer's ID has changed from %q to %q", l.BufferID(), again.BufferID())
	}
}

func TestBufferOfAnotherLog(t *testing.T) {
	other, d := newDisk(t, 1<<20), newDisk(t, 1<<20)
	renew(t, other.open(), 5, map[uint64]string{})
	if err := os.Rename(other.buffer(), d.buffer()); err != nil {
		t.Fatal(err)
	}
	l := d.open()
	defer l.Close()
	if got := contents(t, l); len(got) > 0 {
		t.Errorf("a new log has the entries %v", got)
	}
}
