package vitals

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"skiff/internal/protocol/health"
)

func TestJudge(t *testing.T) {
	disk := func(gigabytes, free, inodes uint64) unix.Statfs_t {
		return unix.Statfs_t{Bsize: 1 << 30, Blocks: gigabytes, Bavail: free, Files: 100, Ffree: inodes}
	}
	readOnly := disk(30, 20, 50)
	readOnly.Flags = unix.ST_RDONLY
	for i, c := range []struct {
		st   unix.Statfs_t
		err  error
		want string
	}{
		{disk(30, 20, 50), nil, ""}, {disk(30, 2, 50), nil, "DiskFull"}, {disk(4000, 100, 50), nil, ""}, {disk(30, 20, 1), nil, "DiskFull"},
		{readOnly, nil, "FileSystemReadOnly"}, {unix.Statfs_t{}, io.EOF, "DiskFailing"},
	} {
		if p, _ := judge("/data", c.st, c.err, &trend{}); p.Name != c.want {
			t.Errorf("%d: %+v", i, p)
		}
	}
}

func TestTrend(t *testing.T) {
	const gb = 1 << 30
	for name, c := range map[string]struct {
		// free is that after some hours.
		free func(hours float64) float64
		want time.Duration
	}{
		"constant":           {func(float64) float64 { return 20 * gb }, 0},
		"a gigabyte an hour": {func(h float64) float64 { return (60 - h) * gb }, 48 * time.Hour},
		"slowly":             {func(h float64) float64 { return (60 - h/100) * gb }, 0},
		"one download":       {func(h float64) float64 { return (60 - 500*max(0, min(h-11.9, 0.02))) * gb }, 0},
	} {
		var seen trend
		var left time.Duration
		for d, began := time.Duration(0), time.Now(); d <= 12*time.Hour; d += period {
			left = seen.add(began.Add(d), int64(c.free(d.Hours())))
		}
		if left.Round(time.Hour) != c.want {
			t.Errorf("%s: full in %s", name, left)
		}
	}
}

func TestSensors(t *testing.T) {
	const zone, chip = "thermal/thermal_zone0/", "hwmon/hwmon0/"
	for _, c := range []struct{ dir, files, want string }{
		{zone, "type=cpu-thermal temp=60000", ""},
		{zone, "type=cpu-thermal temp=82000", "Overheating"},
		{zone, "type=x86_pkg_temp temp=82000", ""},
		{zone, "type=soc temp=86000 trip_point_0_type=passive trip_point_0_temp=85000", "Overheating"},
		{zone, "type=broken temp=255000", ""},
		{chip, "name=rpi_volt in0_lcrit_alarm=1", "UnderVoltage"},
		{chip, "name=rpi_volt in0_lcrit_alarm=0", ""},
		{chip, "name=nct6775 in0_lcrit_alarm=1", ""},
	} {
		sys, got := fstest.MapFS{}, ""
		for file := range strings.FieldsSeq(c.files) {
			name, content, _ := strings.Cut(file, "=")
			sys[c.dir+name] = &fstest.MapFile{Data: []byte(content + "\n")}
		}
		for _, p := range new(sensors).check(sys) {
			got += p.Name
		}
		if got != c.want {
			t.Errorf("%s: %q", c.files, got)
		}
	}
}

func TestForwarding(t *testing.T) {
	var s sensors
	for i, want := range []int{0, 0, 1, 1, 0} {
		if got := s.checkForwarding(fstest.MapFS{"net/ipv4/ip_forward": {Data: []byte{"01001"[i]}}}); len(got) != want {
			t.Errorf("step %d: %v", i, got)
		}
	}
}

// TestUnclean checks that a process knows whether the one before has stopped in order.
func TestUnclean(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		for i, run := range []struct{ unclean, closes bool }{{false, false}, {true, true}, {false, true}} {
			ctx, stop := context.WithCancel(t.Context())
			m := &Monitor{DataDir: dir}
			m.Run(ctx, func(_ context.Context, box health.Box) error {
				if stop(); box.Unclean != run.unclean {
					t.Errorf("run %d: %+v", i, box)
				}
				return nil
			})
			if stop(); run.closes {
				m.Close()
			}
		}
	})
}
