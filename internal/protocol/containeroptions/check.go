package containeroptions

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// Check returns an error for values that are invalid in any pod.
func (o *Options) Check() error {
	switch {
	case o.Restart != "" && o.Restart != Never && o.Restart != OnFailure:
		return errors.New("restart must be Never or OnFailure")
	case o.MaxRestarts < 0 || o.MaxRestarts > 0 && o.Restart != OnFailure:
		return errors.New("maxRestarts must be positive, and needs the restart OnFailure")
	case o.StopSignal != "" && unix.SignalNum(o.StopSignal) == 0 && !isRealTime(o.StopSignal):
		return fmt.Errorf("%.40q is not a signal like SIGINT", o.StopSignal)
	case o.Umask != nil && *o.Umask > 0o777:
		return errors.New("umask must be at most 511, which is 0777")
	case o.PidsLimit < 0:
		return errors.New("pidsLimit must be positive")
	}
	errs := []error{}
	for _, name := range append([]string{o.User, o.Group}, o.Groups...) {
		if name != "" && !isName(name) {
			errs = append(errs, fmt.Errorf("%.40q is not the name of a user or a group", name))
		}
	}
	for _, d := range o.DependsOn {
		if d != (Dependency{Job: d.Job}) && (d.Job != "" || d.App == "" || !slices.Contains([]string{Started, Healthy, Completed}, d.Condition)) || d == (Dependency{}) {
			errs = append(errs, errors.New("each of dependsOn needs a job, or an app with the condition Started, Healthy or Completed"))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(o.Hosts)) {
		if a, err := netip.ParseAddr(o.Hosts[name]); !isName(name) || a.Zone() != "" || err != nil && o.Hosts[name] != HostGateway {
			errs = append(errs, fmt.Errorf("the host %.40q needs a valid name, and an address or %s", name, HostGateway))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(o.Ulimits)) {
		if limit := o.Ulimits[name]; !IsOwnLimit(name) && !IsSharedLimit(name) || min(limit[0], limit[1]) < -1 || uint64(limit[0]) > uint64(limit[1]) {
			errs = append(errs, fmt.Errorf("the ulimit %.40q needs a name like nofile, and a soft limit that does not exceed the hard one", name))
		}
	}
	return cmp.Or(errs...)
}

func isRealTime(signal string) bool {
	for i := range 16 {
		if signal == strings.TrimSuffix(fmt.Sprint("SIGRTMIN+", i), "+0") {
			return true
		}
	}
	return false
}

func isName(name string) bool {
	return name != "" && len(name) <= 253 && strings.Trim(strings.ToLower(name), "abcdefghijklmnopqrstuvwxyz0123456789_.-") == ""
}

// IsOwnLimit reports whether the pod's cgroups bound what a ulimit allows.
func IsOwnLimit(name string) bool {
	return slices.Contains([]string{"as", "core", "cpu", "data", "fsize", "locks", "memlock", "nofile", "nproc", "rss", "rttime", "stack"}, name)
}

// IsSharedLimit reports whether a ulimit protects others. It needs the capability SYS_RESOURCE, with which the
// container could set it itself.
func IsSharedLimit(name string) bool {
	return slices.Contains([]string{"msgqueue", "nice", "rtprio", "sigpending"}, name)
}

// MaySet reports whether Options.Sysctls can have a sysctl, for a container in a network of its own. With the
// capability NET_ADMIN, that network is the container's to configure.
func MaySet(sysctl string, netAdmin bool) bool {
	const conf = "net.ipv6.conf."
	ofNetwork := strings.HasPrefix(sysctl, "net.ipv4.conf.") || strings.HasPrefix(sysctl, conf) || sysctl == "net.ipv4.ip_forward"
	return isName(sysctl) && !strings.Contains(sysctl, "..") &&
		(sysctl == "net.core.somaxconn" || strings.HasPrefix(sysctl, conf) && strings.HasSuffix(sysctl, ".disable_ipv6") || ofNetwork && netAdmin)
}

// IsSafeSysctl reports whether every node allows a sysctl in a pod's securityContext.
func IsSafeSysctl(name string) bool {
	switch strings.TrimPrefix(name, "net.ipv4.") {
	case name:
		return name == "kernel.shm_rmid_forced"
	case "ip_local_port_range", "ip_local_reserved_ports", "ip_unprivileged_port_start", "ping_group_range", "tcp_fin_timeout",
		"tcp_keepalive_intvl", "tcp_keepalive_probes", "tcp_keepalive_time", "tcp_notsent_lowat", "tcp_rmem",
		"tcp_slow_start_after_idle", "tcp_syncookies", "tcp_wmem":
		return true
	}
	return false
}

// IsDevicePath reports whether a hostPath can be among Options.Devices. Elsewhere, a pod could have made the device itself.
func IsDevicePath(hostPath string) bool {
	clean := path.Clean(hostPath) + "/"
	return clean != "/dev/" && strings.HasPrefix(clean, "/dev/") && !strings.HasPrefix(clean, "/dev/shm/") && !strings.HasPrefix(clean, "/dev/hugepages/")
}
