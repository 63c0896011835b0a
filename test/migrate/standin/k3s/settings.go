package main

import (
	"cmp"
	"fmt"
	"log"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	utilnet "k8s.io/apimachinery/pkg/util/net"
	"sigs.k8s.io/yaml"
)

// node is k3s on this box.
type node struct {
	// settings has the values of each key. Keys without an effect here are accepted.
	settings map[string][]string
	// args is the command line with the configuration files as flags.
	args          []string
	name, ip, dir string
	children      children
}

var defaults = map[string]string{
	"data-dir": "/var/lib/rancher/k3s", "https-listen-port": "6443", "write-kubeconfig-mode": "600", "v": "0",
	"cluster-cidr": "10.42.0.0/16", "service-cidr": "10.43.0.0/16", "cluster-domain": "cluster.local", "service-node-port-range": "30000-32767",
}

var variables = map[string]string{
	"K3S_URL": "server", "K3S_TOKEN": "token", "K3S_NODE_NAME": "node-name", "K3S_DATA_DIR": "data-dir", "K3S_KUBECONFIG_MODE": "write-kubeconfig-mode",
}

func newNode(args []string) *node {
	n := &node{settings: map[string][]string{}, args: slices.Concat(args[:1], flagsOfFiles(), args[1:])}
	for variable, key := range variables {
		if value := os.Getenv(variable); value != "" {
			n.settings[key] = []string{value}
		}
	}
	for rest := n.args[1:]; len(rest) > 0; rest = rest[1:] {
		key, value, found := strings.Cut(strings.TrimLeft(rest[0], "-"), "=")
		if !found && len(rest) > 1 && !strings.HasPrefix(rest[1], "-") {
			value, rest = rest[1], rest[1:]
		}
		n.settings[key] = append(n.settings[key], cmp.Or(value, "true"))
	}
	if _, err := strconv.Atoi(n.get("v")); err != nil {
		log.Fatalf("invalid value %q for flag -v: parse error", n.get("v"))
	}
	n.name, n.ip, n.dir = cmp.Or(n.get("node-name"), must(os.Hostname())), n.get("node-ip"), n.get("data-dir")
	if n.ip == "" {
		n.ip = must(utilnet.ChooseHostInterface()).String()
	}
	return n
}

// flagsOfFiles reads config.yaml and config.yaml.d. A later key replaces an earlier one, unless it ends in +.
func flagsOfFiles() (flags []string) {
	const main = "/etc/rancher/k3s/config.yaml"
	var keys []string
	values := map[string][]any{}
	for _, file := range slices.Concat(must(filepath.Glob(main)), must(filepath.Glob(main+".d/*.y*ml"))) {
		var content map[string]any
		check(yaml.Unmarshal([]byte(read(file)), &content))
		for key, value := range content {
			key, appends := strings.CutSuffix(key, "+")
			list, isList := value.([]any)
			if !isList {
				list = []any{value}
			}
			if appends {
				list = append(values[key], list...)
			}
			keys, values[key] = append(keys, key), list
		}
	}
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		for _, value := range values[key] {
			flags = append(flags, "--"+key, fmt.Sprint(value))
		}
	}
	return flags
}

func (n *node) get(key string) string {
	if values := n.settings[key]; len(values) > 0 {
		return values[len(values)-1]
	}
	return defaults[key]
}

func (n *node) list(key string) []string {
	return strings.FieldsFunc(strings.Join(n.settings[key], ","), func(r rune) bool { return r == ',' })
}

func (n *node) disabled(part string) bool { return slices.Contains(n.list("disable"), part) }

// path returns a path in the data directory.
func (n *node) path(name string) string { return filepath.Join(n.dir, name) }

func (n *node) storage() string {
	return cmp.Or(n.get("default-local-storage-path"), n.path("storage"))
}

// serviceAddress returns an address at the beginning of the range for services.
func (n *node) serviceAddress(index int) string {
	addr := netip.MustParsePrefix(n.get("service-cidr")).Addr()
	for range index {
		addr = addr.Next()
	}
	return addr.String()
}

func (n *node) clusterDNS() string { return cmp.Or(n.get("cluster-dns"), n.serviceAddress(10)) }
