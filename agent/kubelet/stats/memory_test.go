package stats

import "testing"

func TestMemory(t *testing.T) {
	m, err := parseMemory([]byte(`MemTotal:         262144 kB
MemFree:           40960 kB
MemAvailable:     120000 kB
Buffers:            1024 kB
Cached:           102400 kB
SwapCached:            0 kB
Active(file):      20480 kB
Inactive(file):    51200 kB
SwapTotal:         65536 kB
SwapFree:          65000 kB
AnonPages:         61440 kB
`))
	// AnonPages + Buffers + Cached - Inactive(file)
	if err != nil || m.WorkingSet() != 113664<<10 || m.Available() != (262144-113664)<<10 || m.SwapTotal-m.SwapFree != 536<<10 || m.Free != 40960<<10 {
		t.Errorf("%+v, %v", m, err)
	}
	if _, err := parseMemory(nil); err == nil {
		t.Error("an empty file was accepted")
	}
}

// TestHugePagesAreNotAvailable checks that pods are evicted before the kernel runs out of normal pages.
func TestHugePagesAreNotAvailable(t *testing.T) {
	m, err := parseMemory([]byte("MemTotal: 1000 kB\nAnonPages: 100 kB\nAnonHugePages: 50 kB\nHugetlb: 600 kB\n"))
	if err != nil || m.Available() != 300<<10 || m.WorkingSet() != 100<<10 {
		t.Errorf("%+v, %v", m, err)
	}
}
