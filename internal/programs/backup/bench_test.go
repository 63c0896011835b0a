package main

import (
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// BenchmarkBesideRestic measures bin/skiff-backup, which `make bench-backup` builds, and restic with the same files.
// Both write to a directory on the same disk, and a restore counts until its files are on the disk.
func BenchmarkBesideRestic(b *testing.B) {
	needRestic(b)
	small := func(n, size int) func(*fixture) {
		return func(f *fixture) {
			for i := range n {
				f.write(fmt.Sprint(i/1000, "/", i), hex.AppendEncode(nil, random(i, size/2)))
			}
		}
	}
	for _, c := range []struct {
		name   string
		fill   func(*fixture)
		change string
	}{
		{"1GB", func(f *fixture) { f.sh("head -c 1G /dev/urandom >file") }, "dd if=/dev/urandom of=file bs=1M seek=500 count=1 conv=notrunc"},
		{"100000files", small(100_000, 2000), ":"},
		{"1000000files", small(1_000_000, 40), ":"},
	} {
		b.Run(c.name, func(b *testing.B) {
			f := newFixture(b)
			program, err := filepath.Abs("../../../bin/skiff-backup")
			timed := "/usr/bin/time -f '%M %U %S' -o " + f.top + "/memory "
			f.program = f.top + "/measured"
			f.must(err, os.WriteFile(f.program, []byte("#!/bin/sh\nexec "+timed+program), 0o755))
			c.fill(f)
			f.sh("cp -a ../repo ../theirs") // with a cheap key, which saves restic half a second
			measure := func(do func()) string {
				f.sh("sync -f .; tar c . | cat >/dev/null")
				began := time.Now()
				do()
				took := time.Since(began)
				var peak, user, system float64
				_, err := fmt.Sscan(f.sh("cat ../memory"), &peak, &user, &system)
				f.must(err)
				return fmt.Sprintf("%5.1f s (CPU %.1f + %.1f), %3.0f MiB", took.Seconds(), user, system, peak/1024)
			}
			compare := func(what string, ours func(), theirs string) {
				b.Logf("%-13s skiff %s; restic %s", what, measure(ours), measure(func() { f.sh(timed + "restic -q -r ../theirs " + theirs) }))
			}
			compare("first backup", func() { f.backup() }, "backup .")
			f.sh(c.change)
			compare("second backup", func() { b.ReportMetric(float64(f.backup().Summary.Added)/1e6, "MB-sent-again") }, "backup .")
			compare("restore", func() { _, err := f.tryRestore(f.last.Tree, "copy"); f.must(err) }, "restore latest --target ../restored; sync -f .")
		})
	}
}
