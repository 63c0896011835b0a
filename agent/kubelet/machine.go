package kubelet

import (
	"bufio"
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"skiff/agent/kubelet/stats"
)

// machineInfo is information about the machine that does not change while the kubelet runs.
type machineInfo struct {
	cpus, cores, sockets                     int
	memory                                   int64
	swap                                     int64
	kernel, osImage, machineID, uuid, bootID string
	hugepages                                corev1.ResourceList
}

// identity returns what metrics say about the machine.
func (m *machineInfo) identity() stats.Machine {
	return stats.Machine{
		MachineID: m.machineID, SystemUUID: m.uuid, BootID: m.bootID, Kernel: m.kernel, OS: m.osImage, Memory: uint64(m.memory), Swap: uint64(m.swap), CPUs: m.cpus, Cores: m.cores, Sockets: m.sockets,
	}
}

// readMachineInfo reads the information from /proc, /sys and /etc.
func readMachineInfo() (machineInfo, error) {
	m := machineInfo{cpus: runtime.NumCPU(), hugepages: hugepages("/sys/kernel/mm/hugepages")}
	var err error
	if m.memory, m.swap, err = readMeminfo("/proc/meminfo"); err != nil {
		return m, err
	}
	m.cores, m.sockets = countCores("/sys/devices/system/cpu")
	var uts unix.Utsname
	if err := unix.Uname(&uts); err != nil {
		return m, fmt.Errorf("uname: %w", err)
	}
	m.kernel = string(bytes.TrimRight(uts.Release[:], "\x00"))
	m.osImage = osName("/etc/os-release")
	m.machineID = readFirst("/etc/machine-id", "/var/lib/dbus/machine-id")
	m.uuid = readFirst("/sys/class/dmi/id/product_uuid", "/proc/device-tree/vm,uuid", "/etc/machine-id")
	m.bootID = readFirst("/proc/sys/kernel/random/boot_id")
	return m, nil
}

// countCores counts the physical cores and sockets of the CPUs.
func countCores(dir string) (cores, sockets int) {
	paths, _ := filepath.Glob(filepath.Join(dir, "cpu[0-9]*", "topology")) // cannot fail
	coreIDs, socketIDs := map[string]bool{}, map[string]bool{}
	for _, p := range paths {
		socket := readFirst(filepath.Join(p, "physical_package_id"))
		socketIDs[socket] = true
		coreIDs[socket+"/"+readFirst(filepath.Join(p, "core_id"))] = true
	}
	return len(coreIDs), len(socketIDs)
}

// readFirst returns the content of the first file that exists and is not empty.
func readFirst(paths ...string) string {
	for _, p := range paths {
		if data, err := os.ReadFile(p); err == nil {
			if s := strings.Trim(string(data), " \n\x00"); s != "" {
				return s
			}
		}
	}
	return ""
}

// readMeminfo returns the sizes of memory and swap in bytes.
func readMeminfo(path string) (memory, swap int64, err error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, 0, err
	}
	defer f.Close()
	for s := bufio.NewScanner(f); s.Scan(); {
		fields := strings.Fields(s.Text())
		if len(fields) < 2 {
			continue
		}
		n, _ := strconv.ParseInt(fields[1], 10, 64)
		switch fields[0] {
		case "MemTotal:":
			memory = n << 10
		case "SwapTotal:":
			swap = n << 10
		}
	}
	if memory == 0 {
		return 0, 0, fmt.Errorf("%s has no MemTotal", path)
	}
	return memory, swap, nil
}

func osName(path string) string {
	data, err := os.ReadFile(path)
	if err != nil {
		return runtime.GOOS
	}
	for line := range strings.Lines(string(data)) {
		if v, ok := strings.CutPrefix(line, "PRETTY_NAME="); ok {
			return strings.Trim(strings.TrimSpace(v), `"'`)
		}
	}
	return runtime.GOOS
}

// hugepages returns the size of preallocated huge pages by resource name.
func hugepages(dir string) corev1.ResourceList {
	out := corev1.ResourceList{}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return out
	}
	for _, e := range entries {
		size, ok := strings.CutPrefix(e.Name(), "hugepages-")
		kb, err := strconv.ParseInt(strings.TrimSuffix(size, "kB"), 10, 64)
		if !ok || err != nil {
			continue
		}
		count, _ := strconv.ParseInt(readFirst(filepath.Join(dir, e.Name(), "nr_hugepages")), 10, 64)
		page := resource.NewQuantity(kb<<10, resource.BinarySI)
		out[corev1.ResourceName(corev1.ResourceHugePagesPrefix+page.String())] = *resource.NewQuantity(count*kb<<10, resource.BinarySI)
	}
	return out
}
