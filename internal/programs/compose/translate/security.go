package translate

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/compose-spec/compose-go/v2/types"
	"golang.org/x/sys/unix"

	"skiff/internal/protocol/containeroptions"
)

// security relies on the runtime's default capabilities, which are Docker's.
func (t *translator) security(s *service) object {
	add := mapped(s.CapAdd, capability)
	for _, name := range sorted(s.Ulimits) {
		l := s.Ulimits[name]
		s.options.Ulimits = with(s.options.Ulimits, name, [2]int64{int64(cmp.Or(l.Single, l.Soft)), int64(cmp.Or(l.Single, l.Hard))})
		if containeroptions.IsSharedLimit(name) && !s.hasCapability("SYS_RESOURCE") {
			t.refuse(s.where+".ulimits."+name, "it protects the node's other pods: add SYS_RESOURCE to cap_add")
		}
	}
	s.options.Umask = s.Umask
	if s.UserNSMode != "" && s.UserNSMode != "host" {
		t.warn(s.where+".userns_mode", "has no effect: the container has the users of the node")
	}
	return slices.Concat(userOf(s), object{
		"privileged", s.Privileged, "readOnlyRootFilesystem", s.ReadOnly, "capabilities", object{"add", add, "drop", mapped(s.CapDrop, capability)},
	}, t.securityOptions(s))
}

func capability(name string) string { return strings.TrimPrefix(strings.ToUpper(name), "CAP_") }

// hasCapability is for those that containers do not have by default.
func (s *service) hasCapability(name string) bool {
	added := mapped(s.CapAdd, capability)
	return s.Privileged || !slices.Contains(mapped(s.CapDrop, capability), name) && slices.Contains(added, name)
}

// userOf leaves names to the node, which has the image.
func userOf(s *service) (o object) {
	id := func(name string) *int64 {
		if n, err := strconv.ParseInt(name, 10, 32); err == nil && n >= 0 || name == "root" {
			return &n
		}
		return nil
	}
	user, group, _ := strings.Cut(s.User, ":")
	if user == "" && group != "" {
		user = "root"
	}
	if id(group) == nil {
		s.options.Group = group
	}
	if id(user) == nil {
		s.options.User = user
	}
	s.options.Groups = slices.DeleteFunc(slices.Clone(s.GroupAdd), func(name string) bool { return name != "root" && id(name) != nil })
	return object{"runAsUser", id(user), "runAsGroup", id(group)}
}

func (t *translator) securityOptions(s *service) object {
	var escalation *bool
	var seccomp, appArmor object
	for _, option := range s.SecurityOpt {
		key, value := option, ""
		if i := strings.IndexAny(option, ":="); i >= 0 {
			key, value = option[:i], option[i+1:]
		}
		switch where := s.where + ".security_opt"; {
		case key == "no-new-privileges" && !s.Privileged:
			if value != "false" {
				escalation = new(false)
			}
		case key == "seccomp" && value == "unconfined":
			seccomp = object{"type", "Unconfined"}
		case key == "seccomp" && value != "builtin":
			t.refuse(where, "the profile %s is not read: remove it to get the default one", value)
		case key == "apparmor" && value == "unconfined":
			appArmor = object{"type", "Unconfined"}
		case key == "apparmor" && value != "docker-default":
			appArmor = object{"type", "Localhost", "localhostProfile", value}
		case key != "seccomp" && key != "apparmor":
			t.warn(where, "%s has no effect", option)
		}
	}
	return object{"allowPrivilegeEscalation", escalation, "seccompProfile", seccomp, "appArmorProfile", appArmor}
}

func signalName(signal string) string {
	if n, err := strconv.Atoi(signal); err == nil {
		return cmp.Or(unix.SignalName(syscall.Signal(n)), signal)
	}
	return "SIG" + strings.TrimPrefix(signal, "SIG")
}

// resources requests nothing unless the file reserves it. Kubernetes would reserve the limits, which rarely fit one box together.
func (t *translator) resources(s *service) object {
	r := cmp.Or(s.Deploy, &types.DeployConfig{}).Resources
	limit, reserved := cmp.Or(r.Limits, &types.Resource{}), cmp.Or(r.Reservations, &types.Resource{})
	s.options.PidsLimit = max(cmp.Or(s.PidsLimit, limit.Pids), 0)
	cpus := cmp.Or(float64(s.CPUS), float64(limit.NanoCPUs), float64(s.CPUQuota)/float64(cmp.Or(s.CPUPeriod, 100_000)), float64(s.CPUCount))
	var limits, requests object
	set := func(name string, most, least int64, format func(int64) string) {
		if most > 0 {
			limits, least = append(limits, name, format(most)), min(least, most)
		}
		if most > 0 || least > 0 {
			requests = append(requests, name, format(max(least, 0)))
		}
	}
	set("cpu", int64(cpus*1000+0.5), int64(reserved.NanoCPUs*1000+0.5), cores)
	set("memory", int64(cmp.Or(s.MemLimit, limit.MemoryBytes)), int64(cmp.Or(s.MemReservation, reserved.MemoryBytes)), size)
	return object{"limits", limits, "requests", requests}
}

func cores(milli int64) string {
	if milli%1000 == 0 {
		return fmt.Sprint(milli / 1000)
	}
	return fmt.Sprint(milli, "m")
}

func size(bytes int64) string {
	unit := ""
	for _, next := range []string{"Ki", "Mi", "Gi"} {
		if bytes == 0 || bytes%1024 != 0 {
			break
		}
		bytes, unit = bytes/1024, next
	}
	return fmt.Sprint(bytes, unit)
}

// cdiGPU is how the names of NVIDIA's devices begin in the Container Device Interface.
const cdiGPU = "nvidia.com/gpu="

// addGPUs asks NVIDIA's runtime for them, as Docker does. So containers can share one, and no device plugin is needed.
func (t *translator) addGPUs(s *service, v *variables) {
	if class := cmp.Or(map[string]string{"runsc": "gvisor", "kata-runtime": "kata"}[s.Runtime], s.Runtime); class != "" && !strings.Contains(class, "runc") {
		s.pod.runtimeClass = label(class)
	}
	requests := slices.Clone(s.Gpus)
	if s.Deploy != nil && s.Deploy.Resources.Reservations != nil {
		requests = append(requests, s.Deploy.Resources.Reservations.Devices...)
	}
	for _, d := range s.Devices {
		if !strings.HasPrefix(d.Source, "/") {
			requests = append(requests, types.DeviceRequest{Driver: "cdi", IDs: []string{d.Source}})
		}
	}
	var ids, capabilities []string
	for _, r := range requests {
		if r.Driver != "" && r.Driver != "nvidia" && (r.Driver != "cdi" || slices.ContainsFunc(r.IDs, func(id string) bool { return !strings.HasPrefix(id, cdiGPU) })) {
			t.refuse(s.where, "only NVIDIA's GPUs can be asked for by name or driver: list the files of others in devices, such as /dev/dri")
		}
		ids = append(ids, mapped(r.IDs, func(id string) string { return strings.TrimPrefix(id, cdiGPU) })...)
		for i := range min(r.Count, 64) {
			ids = append(ids, fmt.Sprint(i))
		}
		if len(r.IDs) == 0 && r.Count <= 0 {
			ids = append(ids, "all")
		}
		capabilities = append(capabilities, slices.DeleteFunc(slices.Clone(r.Capabilities), func(c string) bool { return c == "gpu" || c == "nvidia" })...)
	}
	if len(ids) == 0 {
		return
	}
	s.pod.runtimeClass = "nvidia"
	v.open["NVIDIA_VISIBLE_DEVICES"] = strings.Join(ids, ",")
	if len(capabilities) > 0 {
		v.open["NVIDIA_DRIVER_CAPABILITIES"] = strings.Join(capabilities, ",")
	}
}
