package node

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strings"

	"k8s.io/apimachinery/pkg/api/validate/content"
	"k8s.io/apimachinery/pkg/util/validation"
)

// Validate returns the errors in a node's name and addresses. An empty name means the host name.
func Validate(name string, ips []netip.Addr) (errs []error) {
	err := checkName(name)
	if name == "" {
		_, err = HostName()
	}
	if err != nil {
		errs = append(errs, err)
	}
	if len(ips) > 2 || len(ips) == 2 && ips[0].Is4() == ips[1].Is4() {
		errs = append(errs, errors.New("node-ip: give at most one address per family"))
	}
	for _, ip := range ips {
		if ip.IsUnspecified() {
			errs = append(errs, fmt.Errorf("node-ip: %s is not an address of this box; omit node-ip to detect its address", ip))
		}
	}
	return errs
}

// HostName returns the default name of a node, which is the host name in lower case. Characters that a
// name must not have become hyphens.
func HostName() (string, error) {
	host, err := os.Hostname()
	if err != nil {
		return "", fmt.Errorf("node-name: cannot read this box's host name, set a node name: %w", err)
	}
	name := nameFrom(host)
	if name == "" {
		return "", fmt.Errorf("node-name: the host name %q is not a valid node name, set one", host)
	}
	return name, nil
}

// nameFrom returns the name of a node that is most similar to a host name, "" if there is none. Many
// boxes have host names with capitals or underscores, which a user can also change at any time.
func nameFrom(host string) string {
	var labels []string
	for label := range strings.SplitSeq(strings.ToLower(host), ".") {
		label = strings.Map(func(r rune) rune {
			if r >= 'a' && r <= 'z' || r >= '0' && r <= '9' {
				return r
			}
			return '-'
		}, label)
		if label = strings.Trim(label, "-"); label != "" {
			labels = append(labels, label)
		}
	}
	name := strings.Join(labels, ".")
	return strings.TrimRight(name[:min(len(name), content.LabelValueMaxLength)], "-.")
}

// checkName validates a node name. The name is also the value of the label kubernetes.io/hostname,
// which has a lower length limit than names.
func checkName(name string) error {
	if msgs := validation.IsDNS1123Subdomain(name); len(msgs) > 0 {
		rule, _, _ := strings.Cut(msgs[0], " (e.g. ") // a regular expression follows
		return fmt.Errorf("node-name: %q is not a valid node name: %s", name, rule)
	}
	if n := len(name); n > content.LabelValueMaxLength {
		return fmt.Errorf("node-name: %q is not a valid node name: it has %d characters, the limit is %d", name, n, content.LabelValueMaxLength)
	}
	return nil
}

// NameIn returns the name of the node that a data directory belongs to. A node keeps its first name
// even if the host name changes, because everything on this box belongs to that Node object. want
// is the configured name, "" if there is none.
func NameIn(dataDir, had, want string) (string, error) {
	switch {
	case had != "" && want != "" && had != want:
		return "", fmt.Errorf("node-name: %s belongs to node %q, start it with --node-name %s, or choose another --data-dir for %q", dataDir, had, had, want)
	case had != "":
		return had, nil
	case want != "":
		return want, nil
	default:
		return HostName()
	}
}
