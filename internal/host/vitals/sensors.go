package vitals

import (
	"fmt"
	"io/fs"
	"strconv"
	"strings"
	"time"

	"skiff/internal/protocol/health"
)

// sensors remembers the last drop of the voltage, whose alarm only lasts for seconds, and which IP families have been forwarded.
type sensors struct {
	dropped   time.Time
	forwarded [2]bool
}

// checkForwarding reads /proc/sys. A node turns forwarding on when it starts, and `sysctl --system` or a firewall may turn it off again.
func (s *sensors) checkForwarding(sys fs.FS) (list []health.Problem) {
	for i, name := range []string{"net/ipv4/ip_forward", "net/ipv6/conf/all/forwarding"} {
		value, _ := fs.ReadFile(sys, name) // the kernel may lack IPv6
		if on := strings.HasPrefix(string(value), "1"); on || !s.forwarded[i] {
			s.forwarded[i] = on
			continue
		}
		name = strings.ReplaceAll(name, "/", ".")
		list = append(list, health.Critical.Problem("ForwardingOff", name+" was turned off, so pods cannot be reached from other boxes",
			"run `sysctl "+name+"=1` there, and see /etc/sysctl.d and the firewall's settings").Of(name))
	}
	return list
}

// check reads /sys/class; see sysfs-class-thermal and sysfs-class-hwmon in the kernel's Documentation/ABI.
func (s *sensors) check(sys fs.FS) (list []health.Problem) {
	text := func(name string) string {
		b, _ := fs.ReadFile(sys, name) // sensors come and go
		return strings.TrimSpace(string(b))
	}
	degrees := func(name string) int {
		n, _ := strconv.Atoi(text(name))
		return n / 1000
	}
	glob := func(pattern string) []string {
		names, _ := fs.Glob(sys, pattern) // the patterns are valid
		return names
	}
	for _, zone := range glob("thermal/thermal_zone*") {
		// A Raspberry Pi's firmware throttles from 80 °C on, without telling the kernel. Above 150 °C, it is the sensor that is broken.
		now, limit := degrees(zone+"/temp"), 95
		if now < 80 || now > 150 {
			continue
		}
		if text(zone+"/type") == "cpu-thermal" {
			limit = 80
		}
		for _, trip := range glob(zone + "/trip_point_*_type") {
			switch at := degrees(strings.TrimSuffix(trip, "type") + "temp"); {
			case at > 0 && text(trip) == "passive":
				limit = min(limit, at)
			case at > 0 && text(trip) == "critical":
				limit = min(limit, at-10)
			}
		}
		if now >= limit {
			list = append(list, health.Warning.Problem("Overheating", fmt.Sprintf("the sensor %s reads %d °C, at which the box slows down or may switch off", text(zone+"/type"), now), "improve its cooling"))
			break
		}
	}
	// Other chips raise alarms for inputs that are not connected.
	for _, chip := range glob("hwmon/hwmon*") {
		if text(chip+"/name") == "rpi_volt" && text(chip+"/in0_lcrit_alarm") == "1" {
			s.dropped = time.Now()
		}
	}
	if time.Since(s.dropped) < 10*time.Minute {
		list = append(list, health.Critical.Problem("UnderVoltage", "the supply voltage has been too low, which can corrupt the SD card", "use a stronger power supply or a shorter cable"))
	}
	return list
}
